/** Validation of volume names on the command line. */
import { refuseProblem, volumeNameProblem } from '../../base/index.ts';

export function checkedName(name: string, what = 'name'): string {
  refuseProblem(`the ${what} '${name}'`, volumeNameProblem(name));
  return name;
}
