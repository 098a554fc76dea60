/**
 * The supervisor's output. The command line implements it with a terminal; the supervisor knows
 * nothing of styling.
 */
export interface Reporter {
  /** Writes a plain line, or an empty one. */
  line(text?: string): void;
  /** Reports a completed step, for example `success('masters', '2 running')`. */
  success(subject: string, detail?: string): void;
  /** Reports a step that takes a while. */
  progress(text: string): void;
  /** Reports a problem that the command gets past, or tries again. */
  warn(text: string): void;
  /** Reports a failure, after which the command does not exit with 0. */
  error(text: string): void;
}
