-- Builds one request per argument, which is a client's address as a load balancer forwards it.
function init(args)
  for i, address in ipairs(args) do
    requests[i] = wrk.format("GET", nil, {["X-Forwarded-For"] = address})
  end
end
