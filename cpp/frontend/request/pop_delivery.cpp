#include "frontend/request/pop_delivery.hpp"

#include "base/mutant.hpp"

namespace kvcluster::frontend {

void PopDelivery::on_popped(std::uint64_t id, Index index) {
  step_ = Step::kQueued;
  index_ = index;
  number_ = queue_.full_number(id, kReplyNumberMask);
  if (!ledger_.add(index, client_.is_stream)) return_element();
}

void PopDelivery::return_element() {
  if (std::exchange(step_, Step::kNone) == Step::kQueued) queue_.discard_from(number_, UINT64_MAX);
  client_.close(CloseReason::kPopReturned);
  if (mutated(Mutant::kPopConfirmedEarly)) return ledger_.settle({index_});
  ledger_.settle({index_, /*is_returned=*/true});
}

void PopDelivery::before_reply() {
  if (step_ != Step::kQueued) return;
  bool is_unwanted = ledger_.is_enabled() && has_hung_up_();
  if (mutated(Mutant::kPopSentAfterHangUp)) is_unwanted = false;
  // A node that is closing its connections could not let the worker record the job.
  is_unwanted |= ledger_.is_enabled() && client_.close_reason() == CloseReason::kNodeStopping;
  if (is_unwanted || queue_.is_discarded(number_)) return_element();
}

void PopDelivery::after_reply() {
  if (step_ != Step::kQueued) return;
  queue_.flush_ready(number_);
  end_ = queue_.written_bytes() + queue_.output_bytes();
  if (queue_.first_unsent() > number_) step_ = Step::kOutput;
}

void PopDelivery::on_output() {
  if (step_ == Step::kOutput && queue_.written_bytes() >= end_) {
    step_ = Step::kWritten;
    if (mutated(Mutant::kPopNeverConfirmed)) return;
    ledger_.settle({index_}, PopLedger::kConfirmDelay);
  }
  if (is_sending() && queue_.is_output_closed()) return_element();
}

void PopDelivery::on_write() {
  if (is_unconfirmed_at(index_.next())) ledger_.confirm_before_last_request(index_);
}

void PopDelivery::on_closed() {
  on_output();
  if (is_sending()) return_element();
  if (step_ == Step::kWritten) ledger_.settle({index_});
}

bool PopDelivery::is_unconfirmed_at(Index index) const {
  if (mutated(Mutant::kWriteOvertakesConfirmation)) return false;
  return step_ == Step::kWritten && index > index_ && ledger_.is_pending(index_);
}

}  // namespace kvcluster::frontend
