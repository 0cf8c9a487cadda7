//! Enums whose variants have names.

/// Declares an enum with the name of each variant behind it, as in files, reports and on the command line. The enum gets
/// `ALL`, the variants in their order, and `name()`.
#[macro_export]
macro_rules! named {
    (
        $(#[$attribute:meta])*
        $visibility:vis enum $type:ident {
            $($(#[$of_variant:meta])* $variant:ident = $name:literal,)+
        }
    ) => {
        $(#[$attribute])*
        $visibility enum $type {
            $($(#[$of_variant])* $variant,)+
        }

        // Not every enum needs both.
        #[allow(dead_code)]
        impl $type {
            /// All variants in their order.
            $visibility const ALL: [Self; [$($name),+].len()] = [$(Self::$variant),+];

            /// The name of the variant.
            $visibility fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                }
            }
        }
    };
}
