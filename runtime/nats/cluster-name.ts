/** The first token of every subject, as it is given by option, variable or configuration file. */
export const CLUSTER_NAME = /^[A-Za-z0-9_-]+$/;
export const CLUSTER_NAME_EXPECTED = 'expected the first token of the subjects, for example mz';
export const DEFAULT_CLUSTER = 'mz';
