# Turns the rustdoc JSON of a library into Rust source that compiles only while the library keeps
# its documented API. $libraries holds the JSON of all libraries and their inner crates;
# $name is the crate to describe.

def kind: .inner | keys[0];
def is_open: any(.attrs[]; . == "non_exhaustive");
def is_documented: any(.attrs[]; . == {other: "#[doc(hidden)]"}) | not;
def commas: join(", ");
def angled: if length == 0 then "" else "<\(commas)>" end;

def crate_name: .index[.root | tostring].name;

# Where an item is defined, which may be a private module.
def origin($id): .paths[$id | tostring] // empty | "\(.kind) \(.path | join("::"))";

($libraries | INDEX(crate_name)) as $crates
| ([$libraries[] | . as $crate | .index | keys[] as $id
    | {key: ($crate | origin($id)), value: {crate: ($crate | crate_name), $id}}] | from_entries) as $defined

# Every public path below the module {crate, id}, as {path, crate, id, is_hidden}.
| def exports($prefix; $is_hidden):
    .crate as $name | $crates[$name] as $crate
    | $crate.index[$crate.index[.id].inner.module.items // [] | .[] | tostring] // empty
    | select(kind != "impl")
    | ($is_hidden or (is_documented | not)) as $is_hidden
    | (if kind == "use" then .inner.use else . end) as $item
    # The fuzzer's entry points are not part of the API.
    | select($item.name != "fuzzing")
    | ($item.id | tostring) as $id
    | "\($prefix)::\($item.name)" as $path
    | if $crate.index[$id] then {crate: $name, $id}
      else $defined[$crate | origin($id)] // error("no JSON describes \($path)") end
    | if $item.is_glob then exports($prefix; $is_hidden)
      else . + {$path, $is_hidden}, exports($path; $is_hidden) end;
  def all_exports($name): {crate: $name, id: ($crates[$name].root | tostring)} | exports($name; false);

  # From where an item is defined to a public path of it. The engine's own paths win over the
  # sidecar's re-exports. A hidden path is used only if a signature needs it.
  ([[all_exports($name, "palisade_sidecar", "palisade_engine")] | sort_by(.is_hidden | not)[]
    | {key: ($crates[.crate].paths[.id].path // empty | join("::")), value: .path}]
   | from_entries) as $public

| ($libraries[] | select(crate_name | startswith($name))) as $crate
| def item: $crate.index[tostring];

  def short: sub("^palisade_(?<initial>.)[a-z]+::"; "\(.initial)::");
  def path_of_id:
    ($crate.paths[tostring].path // error("unnamed")) as $path
    | $public[$path | join("::")] // (
        if $path[0] | test("^palisade") then error("unnamed")
        elif $path[0] | test("^(core|alloc|std)$") then
          ["std", $path[1], ($path[2] | select(test("^(atomic|mpsc|fd)$"))), $path[-1]] | join("::")
        elif $path[0] | test("^serde(_core)?$") then "serde::\($path[-1] | sub("DeserializeOwned"; "de::DeserializeOwned"))"
        elif $path[-1] == "BoxFuture" then "futures_util::future::BoxFuture"
        elif $path[0] == "tokio" then [$path[0, 1], ($path[2] | select(test("^(watch|mpsc|oneshot)$"))), $path[-1]] | join("::")
        else "\($path[0] | sub("^http$"; "axum::http") | sub("^futures_core$"; "futures_util"))::\($path[-1])" end)
    | short | sub("^std::\\w+::(?<name>Option|Result|String|Vec|Box|Send|Sync|Unpin|Clone|Copy|Default|From|Eq|Ord|PartialEq|PartialOrd|Future|Iterator)$";
        if $path[1] | test("^(io|fmt|thread)$") then "std::\($path[1])::\(.name)" else .name end);

  # A type, a bound or a list of generic arguments as source; $self stands for `Self`.
  def source($self):
    def go: source($self);
    def path: (.id | path_of_id) + (.args | if . then go else "" end);
    def binder: [.generic_params[].name] | if length == 0 then "" else "for\(angled) " end;
    def returns: if .output then " -> \(.output | go)" else "" end;
    if .resolved_path then .resolved_path | path
    elif .generic then if .generic == "Self" then $self else .generic end
    elif .primitive then .primitive | sub("never"; "!")
    elif .tuple then "(\(.tuple | map(go) | commas)\(if .tuple | length == 1 then "," else "" end))"
    elif .slice then "[\(.slice | go)]"
    elif .array then "[\(.array.type | go); \(.array.len | if test("^[0-9]+$") then . else error("unnamed") end)]"
    elif .borrowed_ref then .borrowed_ref
      | "&\(if .lifetime then "\(.lifetime) " else "" end)\(if .is_mutable then "mut " else "" end)"
        + (.type | if .dyn_trait or .impl_trait then "(\(go))" else go end)
    elif .raw_pointer then .raw_pointer | "*\(if .is_mutable then "mut" else "const" end) \(.type | go)"
    elif .impl_trait then "impl " + (.impl_trait | map(select(.use | not) | go) | join(" + "))
    elif .dyn_trait then "dyn " + ([(.dyn_trait.traits[] | binder + (.trait | path)), .dyn_trait.lifetime // empty] | join(" + "))
    elif .function_pointer then .function_pointer.sig | "fn(\(.inputs | map(.[1] | go) | commas))\(returns)"
    elif .qualified_path then .qualified_path | "<\(.self_type | go) as \(.trait | path)>::\(.name)"
    elif .trait_bound then .trait_bound | binder + (if .modifier == "maybe" then "?" else "" end) + (.trait | path)
    elif .angle_bracketed then .angle_bracketed
      | [(.args[] | go), (.constraints[] | "\(.name) = \(.binding.equality | go)")] | angled
    elif .parenthesized then .parenthesized | "(\(.inputs | map(go) | commas))\(returns)"
    elif .type then .type | go
    else .lifetime // .outlives // .const.expr // error("no source for \(.)") end;

  def written: [.params[] | select(.kind.type.is_synthetic | not)];
  # The parameters and the `where` clause of a list of generics.
  def parameters($self):
    [.[] | written[]] | sort_by(.kind.lifetime == null) | map(
      if .kind.const then "const \(.name): \(.kind.const.type | source($self))"
      else [.name, (.kind.type.bounds // [] | map(source($self)) | join(" + ") | select(. != ""))] | join(": ") end);
  def conditions($self):
    [.[].where_predicates[].bound_predicate // empty | "\(.type | source($self)): \(.bounds | map(source($self)) | join(" + "))"]
    | if length == 0 then "" else " where \(commas)" end;
  def has_impl_trait: any(..; type == "object" and has("impl_trait"));
  # The output of `impl Future`, or nothing.
  def awaited: .impl_trait[0].trait_bound.trait // empty | select(.path | test("Future$"))
    | .args.angle_bracketed.constraints[0].binding.equality.type;

  # A function that calls this one with the same arguments and checks the type of its result.
  def call($callee; $self; $outer; $more):
    .inner.function as {$sig, $generics, $header}
    | (($sig.output | awaited) // null) as $awaited
    | ($header.is_async or $awaited != null) as $is_async
    | ($awaited // $sig.output // {tuple: []} | if has_impl_trait or .primitive == "never" then "_" else source($self) end) as $result
    | [$sig.inputs | to_entries[] | {name: "a\(.key)", type: (.value[1] | source($self))}] as $inputs
    | ($generics | written | map(select(.kind.lifetime | not) | .name) | angled | sub("^<"; "::<")) as $explicit
    | ($outer + [$generics]) as $all
    | "\(if $is_async then "async " elif $header.is_const then "const " else "" end)fn @\(($all | parameters($self)) + $more | angled)"
      + "(\($inputs | map("\(.name): \(.type)") | commas))\($all | conditions($self))"
      + " { let _: \($result) = \($callee)\($explicit)(\($inputs | map(.name) | commas))\(if $is_async then ".await" else "" end); }";

  # A match arm that names every field, and lacks `..` if users may leave it out.
  def arm($path; $self):
    (.inner[kind].kind | if type == "string" then {} else . end) as $shape
    | ($shape.plain // $shape.struct // {fields: ($shape.tuple // [])}) as {$fields, $has_stripped_fields}
    | [$fields[] // empty | item] as $named
    | [($named[] | "\(.name): f_\(.name)"), (select(is_open or $has_stripped_fields or any($fields[]; . == null)) | "..")] as $pattern
    | "\($path) { \($pattern | commas) } => { \($named | map("let _: &\(try (.inner.struct_field | source($self)) catch "_") = f_\(.name); ") | add // "")}";

  def shape($path):
    .inner[kind].generics as $generics
    | ($path + ($generics | written | map(.name) | angled)) as $self
    | (if kind == "struct" then [arm($path; $self)]
       else [(.inner.enum.variants[] | item | arm("\($path)::\(.name)"; $self)), (select(is_open) | "_ => {}")] end) as $arms
    | "fn @\([$generics] | parameters($self) | angled)(value: &\($self)) { match value {"
      + (if $arms | length == 1 then " \($arms[0]) } }" else "\n    \($arms | join("\n    "))\n} }" end);

  def implementations:
    [.inner[kind].impls[] | item | select(is_documented) | .inner.impl | select(.blanket_impl == null and (.is_negative | not))]
    | (.[] | select(.trait == null) | . as $impl | (.for | source("Self")) as $self | .items[] | item // empty
       | select(is_documented)
       # These exist only with the feature `tls`, and their signatures follow rustls.
       | select(.name | startswith("rustls_") | not)
       | "<\($self)>::\(.name)" as $callee
       | if kind == "function" then try call($callee; $self; [$impl.generics]; []) catch "fn @() { let _ = \($callee); }"
         else "fn @\([$impl.generics] | parameters($self) | angled)() { let _: \(.inner.assoc_const.type | source($self)) = \($callee); }" end),
      (map(select(.trait and (.generics.params | map(select(.name != "'de")) == []))
           | select(.trait.path | test("(Drop|Freeze|StructuralPartialEq|UnwindSafe|UnsafeUnpin|TrivialClone)$") | not)
           | (.for | source("Self") | select(test("'_") | not)) as $self
           | try {$self, trait: ({resolved_path: .trait} | source($self) | sub("Deserialize<'de>"; "de::DeserializeOwned")
               | sub("^From<&(?!')"; "for<'a> From<&'a "))} catch empty)
       | group_by(.self)[] | "fn @() where \(.[0].self): \(map(.trait) | unique | join(" + ")) {}");

  # Calls every method, and implements the trait with the methods that it requires today.
  def contract($path):
    [.inner.trait.items[] | item] as $members
    | ($members[] | select(kind == "function") | call("<S as \($path)>::\(.name)"; "S"; []; ["S: \($path)"])),
      "impl<S: \($path)> \($path) for Own<S> {\n" + ([$members[]
        | if kind == "assoc_type" then "type \(.name) = S::\(.name);"
          else .name as $name | .inner.function | select(.has_body | not)
            | "\(if .header.is_async then "async " else "" end)fn \($name)\([.generics] | parameters("Self") | angled)"
              + "(\(.sig.inputs | map("\(if .[0] == "self" then "self" else "_" end): \(.[1] | source("Self"))") | commas))"
              + " -> \(.sig.output // {tuple: []} | source("Self"))\([.generics] | conditions("Self"))"
              + " { \(if [.sig.output | awaited] == [] then "unreachable!()" else "std::future::pending()" end) }" end
        | "    \(.)\n"] | add) + "}";

  [all_exports($name) | select(.is_hidden | not)] | sort_by(.path)
| (select($crate | crate_name == $name) | .[] | "use \(.path | short) as _;"),
  (map(select(.crate == ($crate | crate_name)))
   | unique_by(.id) | sort_by(.path)[] | (.path | short) as $path | .id | item // empty
   | [if kind == "struct" or kind == "enum" then shape($path), implementations
      elif kind == "trait" then contract($path)
      elif kind == "function" then try call($path; "Self"; []; []) catch empty
      elif kind == "constant" then "const _: \(.inner.constant.type | source("Self")) = \($path);"
      elif kind == "type_alias" and .inner.type_alias.generics.params == [] then
        "fn @(value: \($path)) { let _: \(.inner.type_alias.type | source("Self")) = value; }"
      else empty end]
   | select(length > 0) | "",
     (to_entries[] | .key as $number | .value | sub("fn @"; "fn \($path[3:] | gsub("::"; "_"))_\($number)")))
