-- Posts the argument, with KEY replaced by each of 1,000 keys.
function init(args)
  for i = 1, 1000 do
    local body = args[1]:gsub("KEY", "user-" .. i)
    requests[i] = wrk.format("POST", nil, {["Content-Type"] = "application/json"}, body)
  end
end
