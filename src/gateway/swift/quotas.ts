/** The headers of quotas, in the spellings of Swift and Pithos. */
import { ArchipelagoError } from '../../base/index.ts';
import * as core from '../../objects/index.ts';
import { firstHeader, type HttpRequest } from '../object-http/exchange.ts';

type RequestHeaders = HttpRequest['headers'];

/** After `x-account-`. If a request has several spellings, the first counts. */
const ACCOUNT_SPELLINGS = {
  bytes: ['quota-bytes', 'meta-quota-bytes', 'policy-quota'],
  objects: ['quota-count', 'meta-quota-count'],
} as const;
const LIMITS = ['bytes', 'objects'] as const;
const CONTAINER_POLICY = 'x-container-policy-quota';

/** Returns null if the request does not change the quota. */
export function parseAccountQuota(headers: RequestHeaders): core.QuotaChange | null {
  const changes = LIMITS.flatMap((limit) => {
    const spellings = ACCOUNT_SPELLINGS[limit];
    if (spellings.some((each) => headers[`x-remove-account-${each}`] !== undefined)) return [[limit, null]];
    const name = spellings.map((each) => `x-account-${each}`).find((each) => headers[each] !== undefined);
    return name === undefined ? [] : [[limit, limitIn(name, firstHeader(headers, name) ?? '')]];
  });
  return changes.length === 0 ? null : Object.fromEntries(changes);
}

/** Version 0.3.0 let any user store these names as metadata. They are neither stored nor shown any more. */
export function withoutAccountQuota(metadata: core.Headers): core.Headers {
  const { 'x-account-meta-quota-bytes': _bytes, 'x-account-meta-quota-count': _count, ...others } = metadata;
  return others;
}

export function accountQuotaHeaders({ bytes, objects }: core.Quota = {}) {
  return {
    'x-account-policy-quota': bytes ?? 0,
    ...(bytes !== undefined && { 'x-account-quota-bytes': bytes, 'x-account-meta-quota-bytes': bytes }),
    ...(objects !== undefined && { 'x-account-quota-count': objects, 'x-account-meta-quota-count': objects }),
  };
}

/** Validates the quota in the metadata of a container request, and adds that of Pithos' header. */
export function withContainerQuota(metadata: core.Headers, headers: RequestHeaders): core.Headers {
  for (const name of Object.values(core.CONTAINER_QUOTA_HEADERS)) limitIn(name, metadata[name] ?? '');
  const policy = firstHeader(headers, CONTAINER_POLICY);
  if (policy === undefined) return metadata;
  return { [core.CONTAINER_QUOTA_HEADERS.bytes]: String(limitIn(CONTAINER_POLICY, policy) ?? ''), ...metadata };
}

export function containerQuotaHeaders(record: { readonly headers: core.Headers }) {
  return { [CONTAINER_POLICY]: core.containerQuota(record).bytes ?? 0 };
}

/** Returns null for no limit: an empty value, or 0 in a header of Pithos. */
function limitIn(name: string, value: string): number | null {
  if (value === '') return null;
  const limit = core.parseLimit(value);
  if (limit === null) throw new ArchipelagoError('invalid-argument', `${name} must be a whole number below 2^53.`);
  return limit === 0 && name.endsWith('-policy-quota') ? null : limit;
}
