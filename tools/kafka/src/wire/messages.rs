//! The macro that declares messages.

/// Declares structs with their encoding. They are public, unless `pub(crate);` comes first.
///
/// After its type, a field may list the versions that have it, such as `, in 3..`, then a default,
/// such as `, or -1`, and then a tag, such as `, tag 0`. A semicolon ends it. A tagged field is
/// sent only if it differs from its default.
macro_rules! messages {
    (@default) => { Default::default() };
    (@default $default:expr) => { $default };
    (@has $version:expr) => { true };
    (@has $version:expr, $versions:expr) => { $versions.contains(&$version) };
    (@untagged) => { true };
    (@untagged $tag:literal) => { false };
    (pub(crate); $($rest:tt)*) => { messages!(@declare pub(crate), $($rest)*); };
    ($name:ident $($rest:tt)*) => { messages!(@declare pub, $name $($rest)*); };
    (@declare $vis:vis, $($name:ident {
        $($field:ident: $type:ty
            $(, in $versions:expr)? $(, or $default:expr)? $(, tag $tag:literal)?;)*
    })*) => {$(
        #[derive(Clone, Debug, PartialEq)]
        $vis struct $name {
            $($vis $field: $type,)*
        }

        impl Default for $name {
            fn default() -> $name {
                $name { $($field: messages!(@default $($default)?),)* }
            }
        }

        #[allow(unused, reason = "a message may have no fields, or no tags")]
        impl $crate::wire::Wire for $name {
            fn encode(&self, encoder: &mut $crate::wire::Encoder) {
                // Each variable says whether this version has the field of the same name.
                $(let $field = messages!(@has encoder.version $(, $versions)?);)*
                $(if $field && messages!(@untagged $($tag)?) {
                    encoder.write(&self.$field);
                })*
                encoder.write_tagged(&[$($(
                    ($field && self.$field != Self::default().$field)
                        .then(|| ($tag, encoder.tagged(&self.$field))),
                )?)*]);
            }

            fn decode(
                decoder: &mut $crate::wire::Decoder,
            ) -> Result<$name, $crate::wire::DecodeError> {
                $(let $field = messages!(@has decoder.version $(, $versions)?);)*
                let mut message = $name {
                    $($field: if $field && messages!(@untagged $($tag)?) {
                        decoder.read()?
                    } else {
                        messages!(@default $($default)?)
                    },)*
                };
                decoder.read_tagged(|tag, value| {
                    $($(if $field && tag == $tag {
                        message.$field = value.read()?;
                    })?)*
                    Ok(())
                })?;
                Ok(message)
            }
        }

        #[cfg(test)]
        #[allow(unused, reason = "a message may have no fields")]
        impl $crate::wire::oracle::Sample for $name {
            fn sample(sampler: &mut $crate::wire::oracle::Sampler) -> $name {
                $name {
                    $($field: if messages!(@has sampler.version $(, $versions)?) {
                        sampler.field(stringify!($field))
                    } else {
                        messages!(@default $($default)?)
                    },)*
                }
            }
        }
    )*};
}
pub(crate) use messages;
