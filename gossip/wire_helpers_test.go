package gossip

import "github.com/stint-go/stint/gossip/internal/codec"

func encodeFrame(h header, m message) []byte { return newEncoder(h).frame(h, m) }

func decodeFrame(data []byte) (*frame, error) { return readFrame(codec.NewDecoder(data)) }

func encodeFramePrefix(h header, m message, body []byte) []byte {
	return newEncoder(h).framePrefix(h, m, body)
}
