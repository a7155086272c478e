-- Sends the requests that the caller's init function has built, in turn. They are built in advance
-- and there is no response hook, because time spent in wrk would hide differences between servers.
local requests, last = {}, 0

io.stdout:setvbuf("line") -- runFor waits for wrk's first line

function request()
  last = last % #requests + 1
  return requests[last]
end

function done(summary)
  local e = summary.errors
  print("summary:", summary.requests, summary.duration, e.connect + e.read + e.write + e.timeout, e.status)
end
