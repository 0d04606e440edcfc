-- After a reload, HAProxy's old process keeps its sessions, but makes no health checks. If the primary's host is then lost, these
-- sessions wait until TCP gives up. With this script, each old process asks the current one which server is the primary, and
-- closes its sessions to all others. While no server passes its check, or the current process does not respond, it closes none.
--
-- haproxy.cfg has the two lines that it needs. Tested with HAProxy 2.6 and 3.0.

-- The sections in which only the primary passes the health check.
local BACKENDS = { "primary" }
local CURRENT_PROCESS = "abns@haproxy-current"
local INTERVAL_MS, TIMEOUT_SECONDS = 250, 2
-- In the response to `show servers state`, as HAProxy's management guide describes it.
local NAME, ADDRESS, STATE, CHECK_RESULT, PORT = 4, 5, 6, 12, 19
local RUNNING, PASSED = "2", "3"

local function ask_current_process(command)
    local socket = core.tcp()
    socket:settimeout(TIMEOUT_SECONDS)
    local response = socket:connect(CURRENT_PROCESS) and socket:send(command .. "\n") and socket:receive("*a")
    socket:close()
    return response or ""
end

-- The names and addresses of the servers that have just passed a check. That a server is up proves nothing: all are, after a reload.
local function find_primary(backend)
    local primary = {}
    for line in ask_current_process("show servers state " .. backend):gmatch("([^\n]*)\n") do
        local fields = core.tokenize(line, " ")
        if fields[STATE] == RUNNING and fields[CHECK_RESULT] == PASSED then
            primary[fields[NAME]] = true
            primary[fields[ADDRESS] .. ":" .. fields[PORT]] = true
        end
    end
    return primary
end

local function close_replaced_sessions(backend)
    local primary = find_primary(backend.name)
    if not next(primary) then return end
    for name, server in pairs(backend.servers) do
        -- The reload may have changed the primary's name or its address.
        local is_primary = primary[name] or primary[server:get_addr():gsub("[][]", "")]
        if not is_primary and server:get_stats().scur > 0 then
            core.Warning(("Closing the old process's sessions to %s/%s, because another server is the primary."):format(backend.name, name))
            server:shut_sess()
        end
    end
end

core.register_task(function()
    while core.get_info().Stopping == 0 do core.msleep(INTERVAL_MS) end
    -- The process ends with its last session.
    while true do
        for _, name in ipairs(BACKENDS) do
            if core.backends[name] then close_replaced_sessions(core.backends[name]) end
        end
        core.msleep(INTERVAL_MS)
    end
end)
