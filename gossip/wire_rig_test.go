package gossip

func encodeFrame(h header, m message) []byte { return newEncoder(h).frame(h, m) }

func decodeFrame(data []byte) (*frame, error) { return newDecoder(data).frame() }

func encodeFramePrefix(h header, m message, body []byte) []byte {
	return newEncoder(h).framePrefix(h, m, body)
}
