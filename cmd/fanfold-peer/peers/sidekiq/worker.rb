# Jobs of the Sidekiq peer. Open-source Sidekiq has no results, chains or batches: a
# chain is a job that pushes the next; map-reduce is a Redis counter that the last mapper
# uses to push the reducer; what the client must see goes on a Redis list.
require 'sidekiq'
require 'json'
url = "redis://#{ENV.fetch('PEER_REDIS')}/0"
Sidekiq.configure_client { |c| c.redis = { url: url, size: 270 } }
Sidekiq.configure_server { |c| c.redis = { url: url, size: 270 } }
Sidekiq.logger.level = Logger::ERROR
Redis.silence_deprecations = true # Debian's Sidekiq and Redis client would print a warning for every job

def now = Process.clock_gettime(Process::CLOCK_REALTIME)

class Noop
  include Sidekiq::Worker
  sidekiq_options retry: 0
  def perform(_t) = nil
end

class Steady
  include Sidekiq::Worker
  sidekiq_options retry: 0
  def perform(_t) = sleep(0.02)
end

class Timed # the client waits for it on the list `res`
  include Sidekiq::Worker
  sidekiq_options retry: 0
  def perform(t)
    at = now
    Sidekiq.redis { |r| r.lpush('res', (at - t['ts']).to_s) }
  end
end

class Step
  include Sidekiq::Worker
  sidekiq_options retry: 0
  def perform(t, at)
    at << now
    if at.size < 10
      Step.perform_async(t, at)
    else
      Sidekiq.redis { |r| r.lpush('fin', at.to_json) }
    end
  end
end

class Mapper
  include Sidekiq::Worker
  sidekiq_options retry: 0
  def perform(t)
    g = t['group']
    Reducer.perform_async(t) if Sidekiq.redis { |r| r.decr("mr:#{g}") } == 0
  end
end

class Reducer
  include Sidekiq::Worker
  sidekiq_options retry: 0
  def perform(_t) = Sidekiq.redis { |r| r.lpush('fin', '[]') }
end
