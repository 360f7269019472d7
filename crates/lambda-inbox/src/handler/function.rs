//! How functions and closures become handlers, on each engine.

use futures_util::TryFutureExt;
use futures_util::future::ErrInto;

/// A function or closure that takes `Arguments`, and returns a future that is `Send`. Its error converts into that of `Output`.
///
/// Every such function implements it, so you never do. It exists because a handler's future borrows the arguments, and a bound
/// on `Fn` cannot say that.
///
/// `Body` has no effect on the call. The handlers' traits ask for this trait with and without it. With it, the compiler lets you
/// implement them for `Arc<YourType>`. Without it, it lets you implement them for a wrapper that takes any body.
pub trait HandlerFn<Arguments, Output, Body = ()> {
    /// What the call returns.
    type Future: Future<Output = Output> + Send;

    /// Calls the function.
    fn start(self, arguments: Arguments) -> Self::Future;
}

impl<F, A, R, Done, Own, Error, Body> HandlerFn<(A,), Result<Done, Error>, Body> for F
where
    F: FnOnce(A) -> R,
    R: Future<Output = Result<Done, Own>> + Send,
    Own: Into<Error>,
{
    type Future = ErrInto<R, Error>;

    fn start(self, (message,): (A,)) -> Self::Future {
        self(message).err_into()
    }
}

impl<F, A, B, R, Done, Own, Error, Body> HandlerFn<(A, B), Result<Done, Error>, Body> for F
where
    F: FnOnce(A, B) -> R,
    R: Future<Output = Result<Done, Own>> + Send,
    Own: Into<Error>,
{
    type Future = ErrInto<R, Error>;

    fn start(self, (message, connection): (A, B)) -> Self::Future {
        self(message, connection).err_into()
    }
}

/// An async closure that is cloned for each call. If such a closure captures something, it is no `Fn`, and stable Rust cannot
/// require the future of an `AsyncFn` to be `Send`. But it is an `FnOnce`, whose future we can name.
pub(crate) struct Cloned<F>(pub(crate) F);

impl<F, Arguments, Output, Body> HandlerFn<Arguments, Output, Body> for &Cloned<F>
where
    F: HandlerFn<Arguments, Output> + Clone,
{
    type Future = F::Future;

    fn start(self, arguments: Arguments) -> F::Future {
        self.0.clone().start(arguments)
    }
}
