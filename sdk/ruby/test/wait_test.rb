# frozen_string_literal: true

require_relative "helper"

# A wait outlasts what says nothing about its job.
class WaitTest < FanfoldTest
  DENIED = [401, '{"code":"UNAUTHENTICATED","message":"revoked"}'].freeze
  RUNNING = [202, "{}"].freeze
  SUCCEEDED = [200, "7"].freeze

  # Waits for a job at a server that gives these responses in turn.
  def wait(*responses)
    server = TCPServer.new("127.0.0.1", 0)
    responder = Thread.new { responses.each { |status, body| respond(server.accept, status, body) } }
    Fanfold::Client.new(address: "127.0.0.1:#{server.addr[1]}").result("J")
  ensure
    responder.kill.join
    server.close
  end

  def respond(socket, status, body)
    socket.gets("\r\n\r\n")
    socket.write("HTTP/1.0 #{status} X\r\nContent-Type: application/json\r\n\r\n#{body}")
    socket.close
  end

  def report_of(&handler) = JSON.parse(Fanfold::Attempt.new({ "task" => "t" }, "1").run("t" => handler))

  def test_a_handler_outlasts_a_denial_until_it_must_stop
    assert_equal 7, report_of { wait(DENIED, SUCCEEDED) }["result"]
    assert_includes @log.string, "still waiting"
    report = report_of do |_, attempt|
      attempt.stop(:canceled)
      wait(DENIED, SUCCEEDED)
    end
    assert report["release"]
  end

  def test_a_denial_elsewhere_says_that_the_job_continues
    error = assert_raises(Fanfold::Error) { wait(DENIED) }
    assert_equal "UNAUTHENTICATED", error.code
    assert_includes error.message, "do not submit it again"
  end

  def test_a_wait_outlasts_the_error_of_a_proxy_once_the_address_has_worked
    assert_raises(Fanfold::Error) { wait([404, "{}"], SUCCEEDED) }
    assert_equal 7, wait(RUNNING, [401, "{}"], [404, '{"code":"NO_ROUTE"}'], SUCCEEDED)
    assert_raises(Fanfold::Error) { wait(RUNNING, [404, '{"code":"NOT_FOUND"}'], SUCCEEDED) }
  end
end
