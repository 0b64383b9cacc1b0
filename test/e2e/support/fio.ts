import { type FioJob, type FioResult, runFio } from '../../../chaos/process/fio.ts';
import { atTestEnd } from './processes.ts';

export type { FioResult };

/** Runs fio as the soaks do. The process ends with the test. */
export function fioVerify(job: FioJob): Promise<FioResult> {
  return runFio(atTestEnd, job);
}
