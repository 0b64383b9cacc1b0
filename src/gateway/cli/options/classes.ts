/** The option that names a storage class. */
import { Option } from 'commander';
import { classNameProblem, refuseProblem } from '../../../base/index.ts';

export const classOption = (fallback: string) => new Option('--class <name>', `storage class (default: ${fallback})`);

export function checkedClass<Name extends string | undefined>(name: Name): Name {
  if (name !== undefined) refuseProblem(`the class name '${name}'`, classNameProblem(name));
  return name;
}
