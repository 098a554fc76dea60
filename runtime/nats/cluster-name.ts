/**
 * The cluster name is the first token of every subject. It comes from an option, an environment
 * variable or the configuration file.
 */
export const CLUSTER_NAME = /^[A-Za-z0-9_-]+$/;
export const CLUSTER_NAME_EXPECTED = 'expected the first token of the subjects, for example mz';
export const DEFAULT_CLUSTER = 'mz';
