/** Validation of volume names on the command line. */
import { Option } from 'commander';
import { refuseProblem, volumeNameProblem } from '../../../base/index.ts';

export function checkedName(name: string, what = 'name'): string {
  refuseProblem(`the ${what} '${name}'`, volumeNameProblem(name));
  return name;
}

export function forceNameOption(): Option {
  return new Option(
    '--force',
    'take a name that a client of a renamed volume still uses; it would reconnect to this one',
  );
}
