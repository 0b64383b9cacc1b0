/** The calls about bucket claims and stored configurations. */

import type { Refused } from '../calls.ts';
import type { ConfigurationKind, CopiedChange } from '../core/records.ts';
import type { Reader } from '../sharing/grants.ts';
import type { ContainerName } from '../sharing/records.ts';
import type { BucketConfiguration } from './records.ts';

export interface ConfigurationName extends ContainerName {
  readonly kind: ConfigurationKind;
}

export interface BucketCalls {
  /**
   * Returns the first of these: `expectedOwner` if it shares a container of this name with `reader`, `account` if it
   * has one, and the account that has claimed the name. The last is ambiguous if a third account shares one with
   * `reader`. Version 0.7.0 ignores both optional fields.
   */
  findBucket(request: {
    readonly bucket: string;
    readonly account: string | null;
    readonly reader?: Reader;
    readonly expectedOwner?: string;
  }): Promise<string | null | { readonly isAmbiguous: true }>;
  /** Returns null if the container has no such configuration. Fails with `corrupt` if it has lost it. */
  configuration(request: ConfigurationName): Promise<BucketConfiguration | null>;
  /** Null removes the configuration. */
  changeConfiguration(
    request: ConfigurationName & CopiedChange & { readonly text: string | null },
  ): Promise<Refused | null>;
}

/** `changeConfiguration` needs a receipt, and is not among them. */
export const REPEATABLE_BUCKET_CALLS = ['findBucket', 'configuration'] as const satisfies (keyof BucketCalls)[];
