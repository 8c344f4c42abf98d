# frozen_string_literal: true

# As a program, it enqueues JOBS jobs. A worker that loads it prints its drain rate, and stops.
require "active_job"
require ENV.fetch("ADAPTER")

ActiveJob::Base.queue_adapter = ENV.fetch("ADAPTER")
ActiveJob::Base.logger = Logger.new(nil, level: :fatal)
Sidekiq.logger.level = :fatal if defined?(Sidekiq)
JOBS = 10_000

class BenchJob < ActiveJob::Base
  TIMES = Queue.new

  def perform(_number)
    now = Process.clock_gettime(Process::CLOCK_MONOTONIC)
    return unless TIMES.push(now).size == JOBS

    puts "#{ENV.fetch("ADAPTER")}: drains #{(JOBS / (now - TIMES.pop)).round} jobs/s"
    Process.kill("TERM", Process.pid)
  end
end

if $PROGRAM_NAME == __FILE__
  began = Time.now
  Array.new(5) { Thread.new { (JOBS / 5).times { |n| BenchJob.perform_later(n) } } }.each(&:join)
  puts "#{ENV.fetch("ADAPTER")}: enqueues #{(JOBS / (Time.now - began)).round} jobs/s"
end
