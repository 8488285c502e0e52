// Redirects CPython's built-in functions and methods, such as time.sleep and Lock.acquire, for the
// threads of a simulation. It changes the function pointer in the method definition, and so also
// reaches imported names, default arguments and objects that exist already. Other threads call the
// original directly.
//
// The GIL protects the table.
#include <algorithm>
#include <array>
#include <cstddef>
#include <utility>

#include "bindings.hpp"
#include "errors.hpp"

namespace kvcluster::python {
namespace {

namespace py = pybind11;

// An entry keeps its target for ever, because a thread may still be inside its trampoline.
struct Redirect {
  PyMethodDef* target = nullptr;
  PyMethodDef original{};
  PyObject* replacement = nullptr;  // owned; null while the target is not redirected
};
constexpr std::size_t kMaxRedirects = 32;
std::array<Redirect, kMaxRedirects> redirects;
thread_local bool is_redirected_thread = false;

// One overload for each calling convention. `function` is the replacement, with the original as its
// first argument.
PyObject* call_with(PyObject* function, int flags, PyObject* argument) {
  if ((flags & METH_VARARGS) != 0) return PyObject_Call(function, argument, nullptr);
  return PyObject_CallFunctionObjArgs(function, argument, nullptr);
}
PyObject* call_with(PyObject* function, int /*flags*/, PyObject* arguments, PyObject* keywords) {
  return PyObject_Call(function, arguments, keywords);
}
PyObject* call_with(PyObject* function, int /*flags*/, PyObject* const* arguments, Py_ssize_t count,
                    PyObject* names = nullptr) {
  return PyObject_Vectorcall(function, arguments, static_cast<std::size_t>(count), names);
}
PyObject* call_with(PyObject* function, int flags, PyTypeObject* /*defining_class*/,
                    PyObject* const* arguments, Py_ssize_t count, PyObject* names) {
  return call_with(function, flags, arguments, count, names);
}

PyTypeObject* defining_class(PyTypeObject* type, auto... /*arguments*/) { return type; }
PyTypeObject* defining_class(auto... /*arguments*/) { return nullptr; }

template <typename To>
To cast_function(auto function) {
  return reinterpret_cast<To>(reinterpret_cast<void (*)()>(function));
}

// Uses no destructors, because the interpreter may end a daemon thread inside the call.
template <typename... Parameters>
[[gnu::noinline]] PyObject* call_redirected(Redirect& entry, PyObject* self,
                                            Parameters... arguments) {
  using Original = PyObject* (*)(PyObject*, Parameters...);
  if (!is_redirected_thread || entry.replacement == nullptr)
    return cast_function<Original>(entry.original.ml_meth)(self, arguments...);
  PyObject* const original =
      PyCMethod_New(&entry.original, self, nullptr, defining_class(arguments...));
  PyObject* const function =
      original != nullptr ? PyMethod_New(entry.replacement, original) : nullptr;
  PyObject* const result =
      function != nullptr ? call_with(function, entry.original.ml_flags, arguments...) : nullptr;
  Py_XDECREF(function);
  Py_XDECREF(original);
  return result;
}

template <std::size_t kSlot, typename... Parameters>
PyObject* trampoline(PyObject* self, Parameters... arguments) {
  return call_redirected(redirects[kSlot], self, arguments...);
}

template <typename... Parameters>
PyCFunction trampoline_at(std::size_t slot) {
  return [slot]<std::size_t... kSlots>(std::index_sequence<kSlots...>) {
    return cast_function<PyCFunction>(std::array{&trampoline<kSlots, Parameters...>...}[slot]);
  }(std::make_index_sequence<kMaxRedirects>());
}

PyCFunction trampoline_for(std::size_t slot, int flags) {
  using Array = PyObject* const*;
  const bool has_keywords = (flags & METH_KEYWORDS) != 0;
  if ((flags & METH_METHOD) != 0)
    return trampoline_at<PyTypeObject*, Array, Py_ssize_t, PyObject*>(slot);
  if ((flags & METH_FASTCALL) != 0) {
    return has_keywords ? trampoline_at<Array, Py_ssize_t, PyObject*>(slot)
                        : trampoline_at<Array, Py_ssize_t>(slot);
  }
  return has_keywords ? trampoline_at<PyObject*, PyObject*>(slot) : trampoline_at<PyObject*>(slot);
}

void redirect(const py::object& builtin, py::object replacement) {
  require(PyCFunction_Check(builtin.ptr()), "only a built-in function can be redirected");
  PyMethodDef* const target = reinterpret_cast<PyCFunctionObject*>(builtin.ptr())->m_ml;
  auto* const entry = std::ranges::find_if(redirects, [target](const Redirect& each) {
    return each.target == target || each.target == nullptr;
  });
  require(entry != redirects.end(), "too many functions are redirected");
  if (entry->target == nullptr) *entry = {target, *target};
  Py_XSETREF(entry->replacement, replacement.release().ptr());
  target->ml_meth =
      trampoline_for(static_cast<std::size_t>(entry - redirects.begin()), target->ml_flags);
}

void restore_builtins() {
  for (Redirect& entry : redirects) {
    if (entry.target != nullptr) entry.target->ml_meth = entry.original.ml_meth;
    Py_CLEAR(entry.replacement);
  }
}

}  // namespace

void register_redirect(py::module_& module) {
  module.def("redirect", &redirect, py::arg("builtin"), py::arg("replacement"),
             "Makes a built-in call `replacement(original, *arguments)` in redirected threads. A "
             "bound method stands for that method of all objects.");
  module.def("restore_builtins", &restore_builtins, "Undoes all calls of redirect().");
  module.def(
      "set_redirected", [](bool value) { return std::exchange(is_redirected_thread, value); },
      py::arg("value"), "Sets whether this thread is redirected. Returns the previous value.");
}

}  // namespace kvcluster::python
