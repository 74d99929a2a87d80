//! Error messages. A derive macro could do this, but would add six crates to the start of every build.

/// Implements `Error`, and `Display` with a message for each pattern. A message can use the names that its pattern
/// binds, and one more value given after `with`. `from Source as Variant` also implements `From<Source>`, and returns
/// the source from `Error::source`.
#[macro_export]
macro_rules! messages {
    ($error:ident $(from $source:ident as $variant:ident)? {
        $($pattern:pat => $message:literal $(with $value:expr)?,)+
    }) => {
        impl core::fmt::Display for $error {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                match self {
                    $($pattern => write!(f, $message $(, $value)?),)+
                }
            }
        }

        impl core::error::Error for $error {
            $(fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
                match self {
                    Self::$variant(source) => Some(source),
                    _ => None,
                }
            })?
        }

        $(impl From<$source> for $error {
            fn from(source: $source) -> Self {
                Self::$variant(source)
            }
        })?
    };
}
