/** The options with which every backup command selects and accesses its target. */
import { Option } from 'commander';
import type { TargetAccess } from '../../../api/backups.ts';

export const EXAMPLE_ID = '5f3a9c2e81d04b67';

export interface TargetFlags {
  keyFile?: string;
  progress?: 'json';
}

export interface FromOptions extends TargetFlags {
  from: string;
}

export const keyFileOption = () => new Option('--key-file <file>', 'file with the key of an encrypted target');

export const targetOptions = (flag: '--from' | '--to') => [
  new Option(`${flag} <target>`, 'a directory, or s3://BUCKET/PREFIX').makeOptionMandatory(),
  keyFileOption(),
];

export const accessOf = ({ keyFile }: TargetFlags): TargetAccess => ({ keyFile });
