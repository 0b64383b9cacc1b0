/** Files that can be read as objects and were never stored as such. */

import type { Identity } from '../../objects/index.ts';
import { type ListedContainer, type ListedObject, listed, type Place } from '../../objects/index.ts';
import {
  ACCOUNT_PREFIX,
  type Address,
  type Answer,
  notAllowed,
  refused,
  type SwiftRequest,
  text,
  unauthorized,
} from '../object-http/exchange.ts';
import { listAnswer } from './accounts.ts';
import type { Source } from './copies.ts';
import { contentsOf, type StoredObject } from './downloads.ts';
import { formatObjects, formOf, listQueryOf, MAX_LISTED } from './listing.ts';
import { refuseUnsupported } from './unsupported.ts';

const READING = ['GET', 'HEAD'];

/**
 * What there is to read. Names come in the order of their bytes. Everything fails with `unavailable` when nobody can
 * tell.
 */
export interface ObjectReader {
  /** Whether each account has this container here: then nothing is ever stored in it. */
  has(container: string): boolean;
  containers(account: string, reader: Identity): Promise<ListedContainer[]>;
  /** Null where there is no such container. */
  objects(account: string, container: string, reader: Identity): Promise<ListedObject[] | null>;
  object(account: string, container: string, name: string, reader: Identity): Promise<StoredObject | null>;
}

/** For what is in a container. */
export async function answerFiles(
  reader: ObjectReader,
  request: SwiftRequest,
  query: URLSearchParams,
  address: Address,
  identity: Identity | null,
): Promise<Answer> {
  const { method, headers } = request;
  const { account, container, object } = address;
  if (container === null) return refused('no-container');
  const refusal = refusalOf(account, identity);
  if (refusal !== null) return refusal;
  if (!READING.includes(method)) return notAllowed(READING);
  const unsupported = refuseUnsupported(request, query, address);
  if (unsupported !== null) return unsupported;
  if (object !== null) {
    const found = await reader.object(account, container, object, identity!);
    return found === null ? refused('no-object') : contentsOf(found, headers, query);
  }
  const objects = await reader.objects(account, container, identity!);
  if (objects === null) return refused('no-container');
  const [form, asked] = [formOf(query, headers), listQueryOf(query)];
  if (form === null) return text(406, 'Lists are text/plain, application/json or application/xml.');
  if (asked === null) return text(412, `The limit is a number up to ${MAX_LISTED}.`);
  const bytes = objects.reduce((total, each) => total + each.bytes, 0);
  const counts = { 'x-container-object-count': objects.length, 'x-container-bytes-used': bytes };
  return listAnswer(listed(objects, asked), form, counts, (rows) => formatObjects(container, rows, form));
}

/** To be copied. */
export async function fileAt(
  reader: ObjectReader,
  { account, container, name }: Place,
  identity: Identity | null,
): Promise<Answer | Source> {
  const refusal = refusalOf(account, identity);
  if (refusal !== null) return refusal;
  const object = await reader.object(account, container, name, identity!);
  if (object === null) return refused('no-object');
  return { object, metadata: { headers: {}, contentType: object.contentType, deleteAt: null }, isStored: false };
}

function refusalOf(account: string, identity: Identity | null): Answer | null {
  if (identity === null)
    return unauthorized(
      `${ACCOUNT_PREFIX}${account}`,
      'X-Auth-Token is missing, wrong or over. Sign in at /auth/v1.0.',
    );
  return identity.isOperator || (identity.account === account && !identity.isMember)
    ? null
    : text(403, 'This account is not yours.');
}
