//! Lets plain functions and closures serve as handlers, on Postgres, DynamoDB and Redis.

use futures_util::TryFutureExt;
use futures_util::future::ErrInto;

/// A function or closure that accepts `Arguments` and returns a `Send` future. The future's error
/// must convert into the error type of `Output`.
///
/// Every such function implements this trait, so you never need to implement it. It exists because
/// a handler's future borrows the arguments, which a bound on `Fn` cannot express.
///
/// `Body` is the message's body type, and exists only to satisfy Rust's coherence rules. `Handler`
/// and the other handler traits have blanket implementations for functions. To avoid conflicts with
/// your own implementations, each blanket implementation has two `HandlerFn` bounds:
///
/// - The bound with `Body` lets you implement the handler trait for `Arc<YourType>`.
/// - The bound without `Body` lets you implement it for a wrapper that accepts any body.
pub trait HandlerFn<Arguments, Output, Body = ()> {
    /// The future that the call returns.
    type Future: Future<Output = Output> + Send;

    /// Calls the function.
    fn start(self, arguments: Arguments) -> Self::Future;
}

impl<F, A, R, Value, OwnError, Error, Body> HandlerFn<(A,), Result<Value, Error>, Body> for F
where
    F: FnOnce(A) -> R,
    R: Future<Output = Result<Value, OwnError>> + Send,
    OwnError: Into<Error>,
{
    type Future = ErrInto<R, Error>;

    fn start(self, (message,): (A,)) -> Self::Future {
        self(message).err_into()
    }
}

impl<F, A, B, R, Value, OwnError, Error, Body> HandlerFn<(A, B), Result<Value, Error>, Body> for F
where
    F: FnOnce(A, B) -> R,
    R: Future<Output = Result<Value, OwnError>> + Send,
    OwnError: Into<Error>,
{
    type Future = ErrInto<R, Error>;

    fn start(self, (message, connection): (A, B)) -> Self::Future {
        self(message, connection).err_into()
    }
}

/// An async closure that is cloned for each call.
///
/// An async closure that captures something does not implement `Fn`, and stable Rust cannot require
/// the future of an `AsyncFn` to be `Send`. The closure does implement `FnOnce`, whose future can
/// be named in a bound, so each call consumes a clone.
pub(crate) struct ClonePerCall<F>(pub(crate) F);

impl<F, Arguments, Output, Body> HandlerFn<Arguments, Output, Body> for &ClonePerCall<F>
where
    F: HandlerFn<Arguments, Output> + Clone,
{
    type Future = F::Future;

    fn start(self, arguments: Arguments) -> F::Future {
        self.0.clone().start(arguments)
    }
}
