-- Posts the argument, with KEY replaced by each of 1,000 keys in turn. Requests are built in advance
-- and there is no response hook, because time spent in wrk would hide differences between servers.
local requests, last = {}, 0

function init(args)
  for i = 1, 1000 do
    local body = args[1]:gsub("KEY", "user-" .. i)
    requests[i] = wrk.format("POST", nil, {["Content-Type"] = "application/json"}, body)
  end
end

function request()
  last = last % #requests + 1
  return requests[last]
end

function done(summary)
  local e = summary.errors
  print("summary:", summary.requests, summary.duration, e.connect + e.read + e.write + e.status + e.timeout)
end
