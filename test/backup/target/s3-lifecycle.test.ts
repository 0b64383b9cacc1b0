import type { LifecycleRule } from '@aws-sdk/client-s3';
import { expect, it } from 'vitest';
import { expiresNoncurrentVersions } from '../../../src/backup/target/s3/lifecycle.ts';

const RULE: LifecycleRule = { Status: 'Enabled', NoncurrentVersionExpiration: { NoncurrentDays: 30 } };

it.each<[boolean, Partial<LifecycleRule>]>([
  [true, {}],
  [true, { Filter: { Prefix: 'site/' } }],
  [true, { Filter: { ObjectSizeGreaterThan: 0 } }],
  [false, { Status: 'Disabled' }],
  [false, { Prefix: 'other/' }],
  [false, { Filter: { Prefix: 'site/chunks/a' } }],
  [false, { Filter: { And: { Prefix: 'other/' } } }],
  [false, { Filter: { Tag: { Key: 'a', Value: 'b' } } }],
  [false, { Filter: { And: { Prefix: 'site/', ObjectSizeLessThan: 100 } } }],
  [false, { NoncurrentVersionExpiration: { NoncurrentDays: 30, NewerNoncurrentVersions: 1 } }],
  [false, { NoncurrentVersionExpiration: undefined, Expiration: { ExpiredObjectDeleteMarker: true } }],
])('says %s of a rule with %j', (expires, change) => {
  expect(expiresNoncurrentVersions([{ ...RULE, ...change }], 'site/chunks/')).toBe(expires);
});
