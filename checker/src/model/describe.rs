//! Descriptions of the built-in models that show interned values in their original form.

use super::{CounterStep, Folding, Mark, Model, QueueStep, RegisterStep, SetStep};
use crate::finding::Names;

/// The descriptions of a built-in model, with values and clients resolved through `names`.
///
/// The implementations are in `render`, with the rest of the wording.
pub(crate) trait Describe: Model {
    /// Describes `op` without a result, as [`Model::describe_invocation`] does.
    fn invocation(&self, op: &Self::Op, names: Names<'_>) -> String;

    /// Describes `op` with its result, as [`Model::describe`] does.
    fn completion(&self, op: &Self::Op, ret: &Self::Ret, names: Names<'_>) -> String;

    /// Describes `state`, as [`Model::describe_state`] does.
    fn state(&self, state: &Self::State, names: Names<'_>) -> String;

    /// Describes what `op` would do in `state`, as [`Model::describe_instead`] does.
    fn expected(
        &self,
        state: &Self::State,
        op: &Self::Op,
        ret: Option<&Self::Ret>,
        names: Names<'_>,
    ) -> Option<String>;

    /// Describes `op` with its result, or as indeterminate if `ret` is `None`.
    fn operation(&self, op: &Self::Op, ret: Option<&Self::Ret>, names: Names<'_>) -> String {
        match ret {
            Some(ret) => self.completion(op, ret, names),
            None => format!("{} (result unknown)", self.invocation(op, names)),
        }
    }
}

/// Implements the `describe` methods of [`Model`] through [`Describe`], with no interned values.
macro_rules! describe_without_names {
    () => {
        fn describe(&self, op: &Self::Op, ret: Option<&Self::Ret>) -> String {
            $crate::model::Describe::operation(self, op, ret, Default::default())
        }

        fn describe_invocation(&self, op: &Self::Op) -> String {
            $crate::model::Describe::invocation(self, op, Default::default())
        }

        fn describe_state(&self, state: &Self::State) -> String {
            $crate::model::Describe::state(self, state, Default::default())
        }

        fn describe_instead(
            &self,
            state: &Self::State,
            op: &Self::Op,
            ret: Option<&Self::Ret>,
        ) -> Option<String> {
            $crate::model::Describe::expected(self, state, op, ret, Default::default())
        }
    };
}
pub(super) use describe_without_names;

/// A model that behaves like `model`, and resolves values and clients through `names` in all of its
/// descriptions.
pub(crate) struct WithNames<'a, M> {
    pub(crate) model: &'a M,
    pub(crate) names: Names<'a>,
}

#[deny(
    clippy::missing_trait_methods,
    reason = "a default method would lose the inner model's optimizations or descriptions"
)]
impl<M: Describe> Model for WithNames<'_, M> {
    type Op = M::Op;
    type Ret = M::Ret;
    type State = M::State;
    type Key = M::Key;

    fn init(&self) -> M::State {
        self.model.init()
    }

    #[inline]
    fn step(&self, state: &M::State, op: &M::Op, ret: Option<&M::Ret>) -> Option<M::State> {
        self.model.step(state, op, ret)
    }

    fn key(&self, op: &M::Op) -> M::Key {
        self.model.key(op)
    }

    fn is_read(&self, op: &M::Op, ret: Option<&M::Ret>) -> bool {
        self.model.is_read(op, ret)
    }

    fn as_register(&self, op: &M::Op, ret: Option<&M::Ret>) -> Option<RegisterStep> {
        self.model.as_register(op, ret)
    }

    fn as_queue(&self, op: &M::Op, ret: Option<&M::Ret>) -> Option<QueueStep> {
        self.model.as_queue(op, ret)
    }

    fn as_set<'a>(&self, op: &'a M::Op, ret: Option<&'a M::Ret>) -> Option<SetStep<'a>> {
        self.model.as_set(op, ret)
    }

    fn as_counter(&self, op: &M::Op, ret: Option<&M::Ret>) -> Option<CounterStep> {
        self.model.as_counter(op, ret)
    }

    fn marks(&self, op: &M::Op, ret: Option<&M::Ret>, emit: &mut dyn FnMut(Mark)) {
        self.model.marks(op, ret, emit);
    }

    fn state_bytes(&self, state: &M::State) -> usize {
        self.model.state_bytes(state)
    }

    fn fold(&self, state: M::State, all: &[(&M::Op, Option<&M::Ret>)]) -> M::State {
        self.model.fold(state, all)
    }

    fn folding<'a>(
        &'a self,
        all: &mut dyn Iterator<Item = (&'a M::Op, Option<&'a M::Ret>)>,
    ) -> Option<Folding<'a, M::State>> {
        self.model.folding(all)
    }

    fn helps(&self, op: &M::Op, known: &[(&M::Op, &M::Ret)]) -> bool {
        self.model.helps(op, known)
    }

    fn describe(&self, op: &M::Op, ret: Option<&M::Ret>) -> String {
        self.model.operation(op, ret, self.names)
    }

    fn describe_invocation(&self, op: &M::Op) -> String {
        self.model.invocation(op, self.names)
    }

    fn describe_state(&self, state: &M::State) -> String {
        self.model.state(state, self.names)
    }

    fn describe_element(&self, element: i64) -> String {
        self.names.display(element)
    }

    fn describe_instead(
        &self,
        state: &M::State,
        op: &M::Op,
        ret: Option<&M::Ret>,
    ) -> Option<String> {
        self.model.expected(state, op, ret, self.names)
    }

    fn describe_key(&self, key: &M::Key) -> Option<String> {
        self.model.describe_key(key)
    }
}
