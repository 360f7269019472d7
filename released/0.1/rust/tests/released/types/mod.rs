//! Each public type with its traits, fields and variants. The compiler is the test.
//!
//! Structs may get more fields. An enum without `..` may get no more variants, because users match it without `_`.

macro_rules! implements {
    ($type:ty: $($bounds:tt)+) => {
        const _: fn() = {
            fn check<T: $($bounds)+>() {}
            check::<$type>
        };
    };
}

macro_rules! fields {
    ($type:ty: $($field:ident: $of:ty),+) => {
        const _: fn($type) = |it| { $(let _: $of = it.$field;)+ };
    };
}

macro_rules! variants {
    ($type:ident: $($variant:ident $({ $($field:tt: $of:ty),+ })?),+ $(; $more:tt)?) => {
        const _: fn($type) = |it| {
            $($($(if let $type::$variant { $field: field, .. } = it {
                let _: $of = field;
                return;
            })+)?)+
            match (it,) {
                $(($type::$variant { .. },) => {})+
                $(($more) => {})?
            }
        };
    };
}

mod edi;
mod functions;
mod inbox;
mod test_kit;
