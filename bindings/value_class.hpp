// Binds plain C++ structs as immutable Python values, with keyword or positional construction,
// read-only fields, repr, equality, hashing and structural pattern matching.
//
// Vectors are exposed as tuples, because modifying a list would silently modify only a copy. A
// field that may contain a vector is converted once, so that `value.entries[i]` takes constant
// time.
#pragma once

#include <pybind11/pybind11.h>

#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

#include "casters.hpp"

namespace kvcluster::python {

template <typename T, typename M, bool Required>
struct Field {
  const char* name;
  M T::* member;
  const char* doc;
};

// Declares a required field. Required fields must precede optional ones.
template <typename T, typename M>
Field<T, M, true> required(const char* name, M T::* member, const char* doc) {
  return {name, member, doc};
}

// Declares an optional field, which defaults to its value in T{}.
template <typename T, typename M>
Field<T, M, false> optional(const char* name, M T::* member, const char* doc) {
  return {name, member, doc};
}

// Defines __repr__, __eq__, __hash__ and __match_args__ in terms of the named fields, and a
// __setattr__ that refuses every name.
void add_value_protocol(py::handle type, const std::vector<const char*>& names);

template <typename M>
py::object to_immutable(const M& value) {
  return py::cast(value);
}

template <typename M>
py::object to_immutable(const std::vector<M>& values) {
  return py::tuple(py::cast(values));
}

template <typename T, typename M>
py::arg argument(const Field<T, M, true>& field) {
  return py::arg(field.name);
}

template <typename T, typename M>
py::arg_v argument(const Field<T, M, false>& field) {
  return {field.name, to_immutable(T{}.*field.member)};
}

template <typename M>
inline constexpr bool kIsCached =
    !std::is_trivially_copyable_v<M> && !std::is_same_v<M, Bytes> && !std::is_same_v<M, Slice>;

template <typename T, typename M, bool Required>
void define_field(py::class_<T>& type, const Field<T, M, Required>& field) {
  const auto get = [field](const T& self) -> py::object {
    if constexpr (kIsCached<M>) {
      const py::dict cache = py::cast(&self, py::return_value_policy::reference).attr("__dict__");
      if (!cache.contains(field.name)) cache[field.name] = to_immutable(self.*field.member);
      return cache[field.name];
    } else {
      return to_immutable(self.*field.member);
    }
  };
  type.def_property_readonly(field.name, get, field.doc);
}

// Binds T without a constructor, for values that only C++ creates.
template <typename T, typename... M, bool... Required>
py::class_<T> record_class(py::handle scope, const char* name, const char* doc,
                           const Field<T, M, Required>&... fields) {
  auto type = (kIsCached<M> || ...) ? py::class_<T>(scope, name, doc, py::dynamic_attr())
                                    : py::class_<T>(scope, name, doc);
  (define_field(type, fields), ...);
  add_value_protocol(type, {fields.name...});
  return type;
}

template <typename T, typename... M, bool... Required>
py::class_<T> value_class(py::handle scope, const char* name, const char* doc,
                          const Field<T, M, Required>&... fields) {
  auto type = record_class<T>(scope, name, doc, fields...);
  type.def(py::init([members = std::tuple(fields.member...)](M... values) {
             T result{};
             std::apply([&](auto... member) { ((result.*member = std::move(values)), ...); },
                        members);
             return result;
           }),
           argument(fields)...);
  return type;
}

}  // namespace kvcluster::python
