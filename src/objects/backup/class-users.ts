/** Finds the buckets that have a storage class as their default. */

import type { IndexCaller } from '../calls.ts';
import { containerOf } from '../codec.ts';
import { CONTAINERS, placeOf } from '../core/keys.ts';
import { entriesBelow } from './entries.ts';

/** Scans the records of all buckets, and returns paths of the form `/ACCOUNT/BUCKET`. */
export async function findBucketsOfClass(index: IndexCaller, className: string): Promise<string[]> {
  const paths: string[] = [];
  for await (const entry of entriesBelow(index, CONTAINERS)) {
    const { account, container } = placeOf(entry.key);
    if (containerOf(entry)!.class === className) paths.push(`/${account}/${container}`);
  }
  return paths;
}
