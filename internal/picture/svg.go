package main

import (
	"bytes"
	"fmt"
	"slices"
)

// Sizes are in pixels.
const (
	width  = 880
	left   = 164 // x of the start of the time axis
	span   = 544 // length of the time axis
	right  = left + span
	top    = 112 // y of the first lane
	pitch  = 78  // vertical distance between lanes
	curve  = 40  // height of a lane's area at twice the limit
	tick   = 12  // height of the mark for one event
	bottom = 58  // margin below the last lane
)

// begin is the time at the start of the axis, which runs to end.
const begin = 40 * second

const style = `<style>
text { font: 13px system-ui, "Segoe UI", Helvetica, Arial, sans-serif; fill: #1f2937 }
.title { font-size: 15px; font-weight: 600 }
.name { font-weight: 600 }
.soft { font-size: 11px; fill: #6b7280 }
.mid { text-anchor: middle }
.end { text-anchor: end }
.asked { fill: #d1d5db }
.cut { stroke: #9ca3af; stroke-dasharray: 2 3; fill: none }
.limit { stroke: #6b7280; stroke-width: .7 }
.within { fill: #bfdbfe }
.over { fill: #fb923c }
.pass { stroke: #1d4ed8; stroke-width: .8; fill: none }
</style>
`

// draw returns the SVG document. It uses only integer arithmetic, so that every machine produces the
// same bytes.
func draw(lanes []lane) []byte {
	var b bytes.Buffer
	height := top + len(lanes)*pitch + bottom
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %d %d">`+"\n", width, height, width, height)
	fmt.Fprintln(&b, "<!-- made by: go run ./internal/picture > docs/diagrams/algorithms.svg -->")
	fmt.Fprintln(&b, "<title>Events allowed by each algorithm for the same requests</title>")
	b.WriteString(style)
	fmt.Fprintf(&b, `<rect width="%d" height="%d" rx="8" fill="#fff"/>`+"\n", width, height)
	drawHead(&b)
	drawTime(&b, height-bottom)
	for i, l := range lanes {
		drawLane(&b, l, top+i*pitch)
	}
	text(&b, left, height-18, "soft", "Ticks: allowed events. Area: total in the preceding minute; orange exceeds the limit.")
	b.WriteString("</svg>\n")
	return b.Bytes()
}

// drawHead draws the title, the bar of requests and the headings of the two columns.
func drawHead(b *bytes.Buffer) {
	text(b, 20, 30, "title", fmt.Sprintf("Limit of %d per minute, with five requests per second starting at 0:56", limit))
	text(b, 20, 76, "name", "requests")
	fmt.Fprintf(b, `<rect class="asked" x="%s" y="66" width="%s" height="%d"/>`+"\n", px(x(first)), px(right*10-x(first)), tick)
	text(b, right+85, 58, "soft mid", "most allowed in any")
	text(b, right+50, 76, "soft mid", "minute")
	text(b, right+120, 76, "soft mid", "10 s")
}

// drawTime labels the time axis at y, and draws a dashed line at each window boundary.
func drawTime(b *bytes.Buffer, y int) {
	for at := begin; at <= end; at += 20 * second {
		mark := fmt.Sprintf("%d:%02d", at/minute, at%minute/second)
		text(b, int(x(at)/10), y+18, "soft mid", mark)
		if at%minute == 0 {
			fmt.Fprintf(b, `<path class="cut" d="M%s 60V%d"/>`+"\n", px(x(at)), y+4)
		}
	}
}

// drawLane draws one algorithm's lane, whose top is at y.
func drawLane(b *bytes.Buffer, l lane, y int) {
	base := y + curve
	level := base - curve/2
	text(b, 20, base-14, "name", l.name)
	text(b, 20, base+4, "soft", l.note)
	fmt.Fprintf(b, `<path class="within" d="%s"/>`+"\n", l.area(base, 0, limit))
	if over := l.area(level, limit, 2*limit); over != "" {
		fmt.Fprintf(b, `<path class="over" d="%s"/>`+"\n", over)
	}
	fmt.Fprintf(b, `<path class="limit" d="M%d %dH%d"/>`+"\n", left, level, right)
	text(b, left-6, level+4, "soft end", fmt.Sprint(limit))
	fmt.Fprintf(b, `<path class="pass" d="%s"/>`+"\n", l.strokes(base+2))
	text(b, right+50, base-4, "mid name", fmt.Sprint(l.most(minute)))
	text(b, right+120, base-4, "mid", fmt.Sprint(l.most(10*second)))
}

// area returns the SVG path of a step chart of the events allowed in the preceding minute. It shows only
// the part of that count between low and high, with low at y = base. It is empty if the count never
// exceeds low.
func (l lane) area(base, low, high int) string {
	// The count changes when an event is allowed, and again a minute later.
	times := slices.Clone(l.passed)
	for _, at := range l.passed {
		times = append(times, at+minute)
	}
	slices.Sort(times)
	var d bytes.Buffer
	height := 0
	for _, at := range slices.Compact(times) {
		next := (min(max(l.within(minute, at), low), high) - low) * curve / (2 * limit)
		if at >= end || next == height {
			continue
		}
		if d.Len() == 0 {
			fmt.Fprintf(&d, "M%s %d", px(x(at)), base)
		}
		fmt.Fprintf(&d, "H%sV%d", px(x(at)), base-next)
		height = next
	}
	if d.Len() > 0 {
		fmt.Fprintf(&d, "H%dV%dZ", right, base)
	}
	return d.String()
}

// strokes returns the SVG path of one tick for each allowed event, from y downwards.
func (l lane) strokes(y int) string {
	var d bytes.Buffer
	for _, at := range l.passed {
		fmt.Fprintf(&d, "M%s %dv%d", px(x(at)), y, tick)
	}
	return d.String()
}

// x returns the horizontal position of a time, in tenths of a pixel.
func x(at int64) int64 { return 10*left + (at-begin)*10*span/(end-begin) }

// px formats tenths of a pixel as pixels: 1645 is "164.5".
func px(tenths int64) string {
	if tenths%10 == 0 {
		return fmt.Sprint(tenths / 10)
	}
	return fmt.Sprintf("%d.%d", tenths/10, tenths%10)
}

func text(b *bytes.Buffer, x, y int, class, s string) {
	fmt.Fprintf(b, `<text x="%d" y="%d" class="%s">%s</text>`+"\n", x, y, class, s)
}
