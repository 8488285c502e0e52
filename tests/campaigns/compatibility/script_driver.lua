-- Runs the Lua source in ARGV[1], and describes its results exactly. Of an error, it describes only
-- the type, because the wording may differ.

-- Redis keeps these settings between scripts.
cjson.encode_sparse_array(false, 2, 10)
cjson.encode_max_depth(1000)
cjson.decode_max_depth(1000)
cjson.encode_number_precision(14)
cjson.encode_keep_buffer(true)
cjson.encode_invalid_numbers(false)
cjson.decode_invalid_numbers(true)
collectgarbage('restart')
collectgarbage('setpause', 200)
collectgarbage('setstepmul', 200)

local function describe(value)
  local kind = type(value)
  if kind == 'number' then return string.format('%.17g', value) end
  if kind == 'string' then return string.format('%q', value) end
  if kind == 'boolean' then return tostring(value) end
  if kind ~= 'table' then return kind end
  local fields = {}
  for key, item in pairs(value) do fields[#fields + 1] = describe(key) .. '=' .. describe(item) end
  table.sort(fields)
  return '{#' .. #value .. ' ' .. table.concat(fields, ' ') .. '}'
end

local function describe_all(succeeded, ...)
  if not succeeded then return 'raises a ' .. ... end
  local results = {...}
  for i = 1, select('#', ...) do results[i] = describe(results[i]) end
  return table.concat(results, ', ')
end

local program, problem = loadstring(ARGV[1])
if not program then return redis.error_reply('SYNTAX ' .. problem) end
return describe_all(xpcall(program, type))
