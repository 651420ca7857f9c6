//! What the experiments need from a run, and what they tell it if they fail.

/// The cluster on which the experiments run.
pub(crate) trait Laboratory {
    /// Returns true once the cluster has had all its time to start.
    fn is_overdue(&self) -> bool;

    /// Tells the user why the experiments have not begun.
    fn report_wait(&self, reason: &str);

    /// Pauses the node with the zero-based index `node`.
    fn pause(&self, node: usize) -> Result<(), String>;

    /// Kills the node with the zero-based index `node`.
    fn kill(&self, node: usize) -> Result<(), String>;

    /// Resumes all nodes.
    fn resume_all(&self) -> Result<(), String>;
}

/// The reason why the experiments gave no rules.
#[derive(Debug)]
pub(crate) enum LearningError {
    /// No write became readable. The text describes the last attempt.
    NeverServed(String),
    /// The cluster serves, but a rule is unclear. The text says what the user must write.
    Unclear(String),
}
