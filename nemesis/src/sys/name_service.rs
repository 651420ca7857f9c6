//! Keeps a statically linked glibc from loading the machine's NSS modules, which can crash it.

/// Restricts a static executable to the sources of users, groups and hosts that glibc has built
/// in. Has no effect on any other executable. Call it before the first lookup.
pub fn use_built_in_name_services() {
    #[cfg(target_env = "gnu")]
    {
        unsafe extern "C" {
            fn __nss_configure_lookup(
                database: *const libc::c_char,
                services: *const libc::c_char,
            ) -> libc::c_int;
        }

        // SAFETY: getauxval accepts any number, and only reads the auxiliary vector.
        let has_dynamic_loader = unsafe { libc::getauxval(libc::AT_BASE) } != 0;
        if has_dynamic_loader {
            return;
        }

        for (database, services) in [
            (c"passwd", c"files"),
            (c"group", c"files"),
            (c"hosts", c"files dns"),
        ] {
            // SAFETY: both arguments are static C strings. After a failure, glibc keeps its usual
            // configuration.
            unsafe { __nss_configure_lookup(database.as_ptr(), services.as_ptr()) };
        }
    }
}
