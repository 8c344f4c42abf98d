# frozen_string_literal: true

# Prints how long an idle worker takes to stop. Its poll would wait for another 1.8 s.
require "minitest/autorun"
require "fanfold"

class StopSpeedTest < Minitest::Test
  def test_an_idle_worker_stops
    client = Fanfold::Client.new(namespace: name)
    worker = client.worker({ "echo" => ->(input, *) { input } })
    thread = Thread.new { worker.run }

    assert_equal 1, client.result(client.submit("echo", 1))
    sleep 0.2
    began = Fanfold.now
    worker.stop
    thread.join
    puts "\nan idle worker stops in #{(Fanfold.now - began).round(2)} s"
  end
end
