//! The nested application that contains a function, such as the `inbox.yaml` of `init` and `add`.

use super::declaration::Declaration;
use super::fix_target::FixTarget;
use std::collections::BTreeMap;

/// The resource that nests a template in its parent. Users configure the nested functions through
/// its parameters, so fixes name those.
#[derive(Clone, Debug)]
pub(crate) struct Application {
    /// The logical ID in the parent.
    pub(crate) name: String,
    pub(crate) fix_target: FixTarget,
    pub(crate) declaration: Declaration,
    /// The parameter that each of the function's variables is set to, by the variable's name.
    pub(crate) parameters: BTreeMap<String, String>,
}
