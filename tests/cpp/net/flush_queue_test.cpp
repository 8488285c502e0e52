#include "net/flush_queue.hpp"

#include <gtest/gtest.h>

#include <deque>
#include <string>

namespace kvcluster::net {
namespace {

struct FlushCounter final : Flushable {
  explicit FlushCounter(FlushQueue& flush_queue) : Flushable(flush_queue) {}
  using Flushable::schedule_flush;
  void flush() override { ++flushes; }

  int flushes = 0;
};

TEST(FlushQueueTest, LongFlushReportsProgressAndFlushesWhatTheReportSchedules) {
  FlushQueue flush_queue;
  FlushCounter peer(flush_queue);
  int reports = 0;
  flush_queue.on_progress = [&] {
    ++reports;
    peer.schedule_flush();
  };
  std::deque<FlushCounter> clients;
  while (clients.size() <= 3 * FlushQueue::kFlushesPerReport)
    clients.emplace_back(flush_queue).schedule_flush();
  flush_queue.flush();
  EXPECT_EQ(reports, 3);
  EXPECT_EQ(peer.flushes, 1);
  for (const FlushCounter& client : clients) EXPECT_EQ(client.flushes, 1);
}

TEST(FlushQueueTest, EarlyFlushPrecedesThoseThatWereScheduledBefore) {
  struct Recorder final : Flushable {
    Recorder(FlushQueue& queue, std::string& order_in, char name_in)
        : Flushable(queue), order(order_in), name(name_in) {}
    using Flushable::schedule_early_flush;
    using Flushable::schedule_flush;
    void flush() override { order += name; }

    std::string& order;
    char name;
  };
  FlushQueue flush_queue;
  std::string order;
  Recorder a(flush_queue, order, 'a');
  Recorder b(flush_queue, order, 'b');
  for (Recorder* const early : {&b, &a}) {
    a.schedule_flush();
    b.schedule_flush();
    early->schedule_early_flush();
    flush_queue.flush();
  }
  EXPECT_EQ(order, "baab");
}

}  // namespace
}  // namespace kvcluster::net
