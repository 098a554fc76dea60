-- Makes wrk send a POST with a body of 1 KiB.
wrk.method = "POST"
wrk.body = string.rep("x", 1024)
