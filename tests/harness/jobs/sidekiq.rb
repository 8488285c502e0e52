# The Sidekiq application of the benchmark. `sidekiq -r` loads it as a worker. Run as a program, it
# enqueues the job on each line of its input, and prints "ok" or the error.
require "json"
require "sidekiq"

Redis.silence_deprecations = true
options = JSON.parse(ENV.fetch("REDIS_OPTIONS"), symbolize_names: true)
Sidekiq.configure_client { |config| config.redis = options }
Sidekiq.configure_server { |config| config.redis = options }

# The equivalent of `record` in ledger.py.
class Record
  include Sidekiq::Worker

  WORKING = Mutex.new

  def perform(job)
    WORKING.synchronize { sleep ENV.fetch("JOB_SECONDS", "0").to_f }
    File.write("ran.txt", "#{job}\n", mode: "a")
  end
end

unless Sidekiq.server?
  $stdout.sync = true
  $stdin.each_line do |line|
    Record.perform_async(Integer(line))
    puts "ok"
  rescue Redis::BaseError => e
    puts e.inspect
  end
end
