require "json"
require "redis"

# The same options as for Sidekiq.
client = Redis.new(JSON.parse(ENV.fetch("REDIS_OPTIONS"), symbolize_names: true))
$stdout.sync = true
if ARGV[0] == "write"
  $stdin.each_line do |line|
    client.rpush(ARGV[1], Integer(line))
    puts "ok"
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
