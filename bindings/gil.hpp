// Releasing the GIL and calling Python, in a way that is safe for daemon threads. Use these instead
// of gil_scoped_release, gil_scoped_acquire and the call operator of a Python function.
//
// Older versions of Python call pthread_exit in a thread that asks for the GIL during shutdown.
// Unwinding C++ frames then aborts the process, or frees Python objects without the GIL. Such a
// thread blocks here until the process ends, as it does in Python 3.14.
#pragma once

#include <pybind11/pybind11.h>
#include <unistd.h>

#include <utility>

namespace kvcluster::python {

// Requires: `call` only calls Python's C API, so that only pthread_exit can unwind it.
template <typename Call>
auto block_on_thread_exit(Call call) noexcept {
  try {
    return call();
  } catch (...) {
    while (true) pause();
  }
}

// Releases the GIL during its lifetime.
class WithoutGil {
 public:
  WithoutGil() : thread_(PyEval_SaveThread()) {}
  ~WithoutGil() { acquire(); }
  WithoutGil(const WithoutGil&) = delete;
  WithoutGil& operator=(const WithoutGil&) = delete;

 private:
  friend class WithGil;
  void acquire() const {
    block_on_thread_exit([this] { PyEval_RestoreThread(thread_); });
  }

  PyThreadState* thread_;
};

// Holds the GIL again during its lifetime. Requires: this thread created `released`.
class WithGil {
 public:
  explicit WithGil(const WithoutGil& released) { released.acquire(); }
  ~WithGil() { PyEval_SaveThread(); }
  WithGil(const WithGil&) = delete;
  WithGil& operator=(const WithGil&) = delete;
};

using ReleaseGil = pybind11::call_guard<WithoutGil>;

// Requires: the GIL is held. Errors: throws error_already_set if `function` raises.
template <typename... Args>
pybind11::object call_python(pybind11::handle function, Args&&... args) {
  const pybind11::tuple arguments = pybind11::make_tuple(std::forward<Args>(args)...);
  PyObject* result =
      block_on_thread_exit([&] { return PyObject_CallObject(function.ptr(), arguments.ptr()); });
  if (result == nullptr) throw pybind11::error_already_set();
  return pybind11::reinterpret_steal<pybind11::object>(result);
}

}  // namespace kvcluster::python
