/** The login of the simulated cluster's servers. The key of its records derives from it. */
export const SYSTEM_DIGEST = 'system:simulated_secret';
