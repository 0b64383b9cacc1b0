/** The contract between a job process, which runs a single job such as a scrub or a backup, and its parent. */
import { type MethodTable, method, type None } from '../../rpc/index.ts';

/** Declares a job. The parent imports only this, and none of the job's code. */
export interface JobKind<Request = unknown, Result = unknown, Parent extends MethodTable = MethodTable> {
  /** Appears in the command line of the process, in its log lines and in errors. */
  readonly name: string;
  /** The methods that the parent serves for the job. */
  readonly parent: Parent;
  /** Carries the types only, and is never set. */
  readonly types?: [Request, Result];
}

/** Calls have no timeouts of their own: the parent's watchdog ends the whole job. */
export const jobMethod = <Parameters, Result = void>() =>
  method<Parameters, Result>({ timeoutMs: Number.POSITIVE_INFINITY, essential: true });

export const JOB_PROCESS_METHODS = {
  run: jobMethod<unknown, unknown>(),
  /** A notice, after which the job cleans up and fails. */
  abort: jobMethod<None>(),
};
