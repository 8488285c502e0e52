require "json"
require "redis"

# The same options as for Sidekiq.
client = Redis.new(JSON.parse(ENV.fetch("REDIS_OPTIONS"), symbolize_names: true))
$stdout.sync = true
if ARGV[0] == "write"
  $stdin.each_line do |line|
    key, number = line.split
    client.rpush(key, number) if number
    puts number ? "ok" : "ok #{client.lpop(key)}"
  rescue Redis::BaseError => e
    puts e.inspect
  end
  exit
end
loop do
  client.subscribe("news") { |on| on.message { |_, message| puts message } }
rescue Redis::BaseError, Errno::ETIMEDOUT => e
  puts "error: #{e.inspect}"
  sleep 0.1
end
