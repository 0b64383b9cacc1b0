/** Lifecycle rules, with the semantics of S3: which versions a rule selects, and when they are due. */
import { DAY_MS } from '../../base/index.ts';
import { decodeRules, encodeRules, isCount, isFlag, isText, listOf, shape } from '../buckets/stored-rules.ts';
import type { Tag } from '../core/attributes.ts';
import { MANIFEST_HEADER } from '../core/manifests.ts';
import type { ContainerRecord, ObjectRecord } from '../core/records.ts';

/** A version must meet all conditions. */
export interface LifecycleFilter {
  readonly prefix?: string;
  readonly tags?: readonly Tag[];
  readonly largerThanBytes?: number;
  readonly smallerThanBytes?: number;
}

export interface LifecycleRule {
  readonly id: string;
  readonly isEnabled: boolean;
  readonly filter: LifecycleFilter;
  /** The client wrote the prefix outside a filter, as in the first version of the API, and expects it back there. */
  readonly hasBarePrefix?: true;
  /** Has exactly one field. */
  readonly expiration?: { readonly days?: number; readonly dateMs?: number; readonly removesMarkers?: boolean };
  /** `keptVersions` noncurrent versions stay, whatever their age. */
  readonly noncurrent?: { readonly days: number; readonly keptVersions?: number };
  readonly abortUploadDays?: number;
}

/** The properties of a version that filters test. */
export interface Candidate {
  readonly name: string;
  /** Null for a dynamic large object, whose size only its segments have. No filter by size selects it. */
  readonly size: number | null;
  readonly tags: readonly Tag[];
}

export const candidateOf = (
  name: string,
  { size, slo, headers, attributes }: Pick<ObjectRecord, 'size' | 'slo' | 'headers' | 'attributes'>,
): Candidate => ({ name, size: headers[MANIFEST_HEADER] ? null : (slo?.size ?? size), tags: attributes?.tags ?? [] });

/** All that a gateway needs to compute an object's expiry, even if it has not looked up the container. */
export interface LifecycleSubject extends Candidate {
  /** The revision of the container's rules. */
  readonly revision: string;
  readonly modifiedAtMs: number;
}

/** Returns undefined for a container without rules. */
export function lifecycleSubject(container: ContainerRecord | null, name: string, object: ObjectRecord | null) {
  const revision = container?.configurations?.lifecycle;
  if (revision === undefined || object === null) return undefined;
  return { ...candidateOf(name, object), revision, modifiedAtMs: object.modifiedAtMs } satisfies LifecycleSubject;
}

export interface Expiry {
  readonly atMs: number;
  readonly ruleId: string;
}

/** A period starts at the first midnight UTC after its event, so it is never shorter than `days`. */
const dueAfter = (eventMs: number, days: number): number => (Math.floor(eventMs / DAY_MS) + 1 + days) * DAY_MS;

function selects({ isEnabled, filter }: LifecycleRule, { name, size, tags }: Candidate): boolean {
  return (
    isEnabled &&
    name.startsWith(filter.prefix ?? '') &&
    (filter.largerThanBytes === undefined || (size !== null && size > filter.largerThanBytes)) &&
    (filter.smallerThanBytes === undefined || (size !== null && size < filter.smallerThanBytes)) &&
    (filter.tags ?? []).every(({ key, value }) => tags.some((tag) => tag.key === key && tag.value === value))
  );
}

/** Where rules overlap, the earliest time applies. */
function earliest(
  rules: readonly LifecycleRule[],
  candidate: Candidate,
  dueMsOf: (rule: LifecycleRule) => number | undefined,
): Expiry | null {
  let first: Expiry | null = null;
  for (const rule of rules) {
    const atMs = dueMsOf(rule);
    if (atMs !== undefined && (first === null || atMs < first.atMs) && selects(rule, candidate))
      first = { atMs, ruleId: rule.id };
  }
  return first;
}

const expirationMs = ({ expiration }: LifecycleRule, createdMs: number): number | undefined =>
  expiration?.days === undefined ? expiration?.dateMs : dueAfter(createdMs, expiration.days);

export function currentExpiry(rules: readonly LifecycleRule[], object: Candidate, createdMs: number): Expiry | null {
  return earliest(rules, object, (rule) => expirationMs(rule, createdMs));
}

/** `newerVersions` counts the noncurrent versions that are newer than this one. */
export function noncurrentExpiry(
  rules: readonly LifecycleRule[],
  version: Candidate,
  noncurrentSinceMs: number,
  newerVersions: number,
): Expiry | null {
  return earliest(rules, version, ({ noncurrent }) =>
    noncurrent !== undefined && newerVersions >= (noncurrent.keptVersions ?? 0)
      ? dueAfter(noncurrentSinceMs, noncurrent.days)
      : undefined,
  );
}

/** The expiry of a delete marker that is the only version of its name. */
export function markerExpiry(rules: readonly LifecycleRule[], name: string, createdMs: number): Expiry | null {
  return earliest(rules, { name, size: 0, tags: [] }, (rule) =>
    rule.expiration?.removesMarkers ? 0 : expirationMs(rule, createdMs),
  );
}

export function uploadExpiry(rules: readonly LifecycleRule[], name: string, initiatedMs: number): Expiry | null {
  return earliest(rules, { name, size: 0, tags: [] }, ({ abortUploadDays }) =>
    abortUploadDays === undefined ? undefined : dueAfter(initiatedMs, abortUploadDays),
  );
}

const isRule = shape(
  {
    id: isText,
    isEnabled: isFlag,
    filter: shape({
      prefix: isText,
      tags: listOf(shape({ key: isText, value: isText }, 'key', 'value')),
      largerThanBytes: isCount,
      smallerThanBytes: isCount,
    }),
    hasBarePrefix: isFlag,
    expiration: shape({ days: isCount, dateMs: Number.isSafeInteger, removesMarkers: isFlag }),
    noncurrent: shape({ days: isCount, keptVersions: isCount }, 'days'),
    abortUploadDays: isCount,
  },
  'id',
  'isEnabled',
  'filter',
);

export const encodeLifecycle = encodeRules<LifecycleRule>;
export const decodeLifecycle = (text: string) => decodeRules<LifecycleRule>('lifecycle', text, isRule);
