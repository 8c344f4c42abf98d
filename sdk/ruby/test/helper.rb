# frozen_string_literal: true

# .ci/ruby runs the tests in a copy of the Sidekiq guide's application, with the installed gem and a node.
require "minitest/autorun"
require "minitest/mock"
require "timeout"
require_relative "jobs"

class FanfoldTest < Minitest::Test
  def setup
    File.write("notes", "")
    FileUtils.mkdir_p("sent")
    @log = StringIO.new
    Fanfold.logger = Logger.new(@log)
  end

  def teardown = Fanfold.client = nil

  def client = Fanfold.client

  # The command fanfold-worker serves the default namespace, so only other tests can have their own.
  def use_own_namespace(**options) = Fanfold.client = Fanfold::Client.new(namespace: name, **options)

  def notes = File.readlines("notes", chomp: true)

  def eventually = Timeout.timeout(90) { sleep 0.05 until yield }

  # Yields the process ID of a worker.
  def with_process(*flags, **options)
    pid = spawn("fanfold-worker", *flags, **options)
    yield pid
  ensure
    %w[CONT TERM].each { |signal| Process.kill(signal, pid) }
    assert_predicate Timeout.timeout(90) { Process.wait2(pid).last }, :success?
  end

  # Runs a worker until the block holds.
  def work(*flags, &done) = with_process(*flags) { eventually(&done) }

  # Runs a worker in this process. Its short lease makes its polls, and so its shutdown, short too.
  def with_worker(handlers = { "active_job" => ActiveJob::QueueAdapters::FanfoldAdapter }, via: client)
    worker = via.worker(handlers, lease: 5)
    thread = Thread.new { worker.run }
    Timeout.timeout(90) { yield worker }
  ensure
    worker.stop
    thread.join
  end

  # Yields a client whose requests pass a proxy. It answers with the status and code that reject returns
  # for the body, and for the path if it takes that too.
  def behind_proxy(reject)
    server = TCPServer.new("127.0.0.1", 0)
    acceptor = Thread.new { loop { Thread.new(server.accept) { |socket| forward(socket, reject) } } }
    yield Fanfold::Client.new(address: "127.0.0.1:#{server.addr[1]}", namespace: client.namespace)
  ensure
    acceptor.kill.join
    server.close
  end

  def forward(socket, reject)
    return unless (head = socket.gets("\r\n\r\n"))

    body = socket.read(head[/content-length: (\d+)/i, 1].to_i)
    status, code = reject.call(*[body, head[/ (\S+)/, 1]].first(reject.arity))
    return if status == :close

    error = status == 413 && !code ? "[]" : JSON.generate({ code: code || "NO_ROUTE", message: "blocked" })
    return socket.write("HTTP/1.0 #{status} No\r\nContent-Type: application/json\r\n\r\n#{error}") if status

    TCPSocket.open(*ENV.fetch("FANFOLD_ADDR").split(":")) do |node|
      node.write(head.sub("\r\n", "\r\nConnection: close\r\n"), body)
      socket.write(node.read)
    end
  ensure
    socket.close
  end

  # Ends the job's backoffs until it has failed, and returns its error.
  def exhaust(id)
    eventually do
      client.call("RetryNow", id:) && client.call("GetJob", id:).dig("job", "state") != "RUNNING"
    rescue Fanfold::Error => e
      e.code == "CONFLICT" || raise
    end
    assert_raises(Fanfold::Error) { client.result(id) }
  end
end
