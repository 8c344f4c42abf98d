# frozen_string_literal: true

require_relative "helper"

class UploadTest < FanfoldTest
  SIZE = 100_000

  def setup
    super
    use_own_namespace
    @runs = 0
  end

  def text_of(size, _attempt)
    @runs += 1
    "x" * size
  end

  def handlers = { "t" => method(:text_of) }

  def with_proxied_worker(reject, &) = behind_proxy(reject) { |via| with_worker(handlers, via:, &) }

  def assert_arrives(size, id = client.submit("t", size))
    assert_equal ["x" * size, 1], [client.result(id), @runs]
  end

  # Submits one attempt, with step options that only other SDKs offer.
  def submit_with(**options)
    step = { name: "t", kind: "task", task: "t", input: { op: "input" } }
    step[:options] = { retry: { max_attempts: 1 }, **options }
    graph = { v: 1, name: "t", steps: [step], output: { op: "step", step: "t" } }
    client.call("SubmitJobs", jobs: [{ graph:, input: { inline: [SIZE.to_s].pack("m0") } }]).dig("results", 0, "id")
  end

  def test_pieces_pass_a_body_limit_and_hiccups
    text = "é" * 150_000 # some pieces end inside a character
    hiccups = [502, nil, :close, nil, [503, "NO_LEADER"], nil, 200]
    reject = ->(body, path) { body.size > 20_001 ? 413 : (hiccups.shift if path.include?("upload")) }
    behind_proxy(reject) do |via|
      with_worker({ "t" => ->(*) { "#{@runs += 1}#{text}" } }, via:) do
        assert_equal "1#{text}", client.result(client.submit("t"))
      end
    end
    assert_empty hiccups
  end

  def test_a_result_that_would_fit_into_its_report_is_uploaded_if_that_is_too_large
    with_proxied_worker(->(body) { 413 if body.size > 9000 }) { assert_arrives(20_000) }
  end

  def test_no_timeout_applies_to_an_upload
    began = nil
    reject = lambda do |_, path|
      [429, "OVERLOADED"] if path.include?("upload") && Fanfold.now < (began ||= Fanfold.now) + 4.5
    end
    with_proxied_worker(reject) { assert_arrives(SIZE, submit_with(timeout_ms: 3000, hard_timeout_ms: 4000)) }
  end

  def test_an_upload_that_the_leader_has_lost_starts_over_under_a_new_id
    ids = []
    lost = false
    lose = lambda do |body, path|
      ids << path[/&id=(\h+)/, 1] if path.include?("upload")
      next if lost || !body.include?('"blob"')

      lost = body.sub!(/"id":"[^"]+"/, %("id":"#{"A" * 22}=="))
      nil
    end
    with_proxied_worker(lose) { assert_arrives(SIZE) }
    assert_operator ids.uniq.size, :>, 1
  end

  def test_a_rejected_upload_holds_up_no_other_and_ends_with_its_job
    rejected = released = false
    reject = lambda do |body, path|
      released ||= body.include?('"leaseLost":true')
      rejected = 403 if path.include?("size=#{SIZE + 2}&")
    end
    with_proxied_worker(reject) do
      id = client.submit("t", SIZE)
      eventually { rejected }
      assert_equal 2 * SIZE, client.result(client.submit("t", 2 * SIZE)).size
      client.cancel(id)
      eventually { released }
    end
  end

  def test_a_shutdown_waits_for_an_upload
    id = client.submit("t", SIZE)
    worker = nil
    reject = lambda do |_, path|
      next unless path.include?("upload")

      worker.stop
      [503, "NO_LEADER"] unless @log.string.include?("waits for uploads")
    end
    behind_proxy(reject) { |via| (worker = via.worker(handlers, lease: 5, drain: 0.1)).run }
    assert_equal "SUCCESS", client.call("GetJob", id:).dig("job", "state")
  end

  def test_a_node_without_uploads_gets_the_result_in_its_report
    old_node = ->(body, path) { path.include?("upload") ? 404 : ([400, "INVALID"] if body.include?('"finished"')) }
    with_proxied_worker(old_node) { assert_arrives(SIZE) }
  end

  def test_the_window_follows_the_link
    window = Fanfold.const_get(:UploadWindow).new(1)
    sizes = [0.1, 0.1, 1.5, 4].map { |took| window.tap { window.adjust(window.size, window.size, took) }.size >> 10 }
    assert_equal [64, 128, 128, 32], sizes
    window.adjust(1000, 1000, 0.1)
    assert_equal 32 << 10, window.size
    window.shrink(5000)
    assert_equal 4 << 10, window.size
    refute window.lower_max_piece(4 << 10)
  end
end
