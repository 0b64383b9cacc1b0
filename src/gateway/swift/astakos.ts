/**
 * The two calls of Astakos, Pithos' identity service, that its clients make: the service catalog of a token, and the
 * translation between user ids and names. A Pithos user is an account here, and its id is `AUTH_ACCOUNT`.
 */
import { ArchipelagoError } from '../../base/index.ts';
import type { Identity } from '../../objects/index.ts';
import { firstHeader, type HttpRequest, type HttpResponse, json } from '../object-http/exchange.ts';
import { ACCOUNT_PREFIX } from './parsing.ts';
import { notAllowed, unauthorized } from './responses.ts';

const IDENTITY_PATH = '/auth/v2.0';
const ACCOUNT_PATH = '/auth/account/v1.0';
/** An anonymous client may send this much on each connection. */
const MAX_BODY_BYTES = 64 << 10;

/** Returns the user of a valid token. */
type Identify = (token: string | undefined) => Promise<Identity | null>;

const CALLS = new Map([
  [`${IDENTITY_PATH}/tokens`, describeToken],
  [`${ACCOUNT_PATH}/user_catalogs`, translateNames],
]);

export const isAstakosPath = (path: string): boolean => CALLS.has(path);

export async function handleAstakos(request: HttpRequest, path: string, identify: Identify): Promise<HttpResponse> {
  return request.method === 'POST' ? CALLS.get(path)!(request, identify) : notAllowed(['POST']);
}

async function describeToken({ body, origin }: HttpRequest, identify: Identify): Promise<HttpResponse> {
  const { auth } = (await readJson(body)) as { auth?: { token?: { id?: unknown } } };
  const serviceCatalog = catalogOf(origin);
  // The catalog is public.
  if (auth === undefined) return json({ access: { serviceCatalog } });
  const token = auth?.token?.id;
  const identity = typeof token === 'string' ? await identify(token) : null;
  if (identity === null) return noToken();
  const { account, user } = identity;
  const id = `${ACCOUNT_PREFIX}${account}`;
  return json({
    access: {
      token: { id: token, tenant: { id, name: account } },
      user: { id, name: `${account}:${user}`, roles: [], roles_links: [] },
      serviceCatalog,
    },
  });
}

function catalogOf(origin: string): object[] {
  const service = (name: string, type: string, versionId: string, path: string) => ({
    name,
    type,
    endpoints: [{ versionId, publicURL: `${origin}${path}`, region: 'default', 'SNF:uiURL': origin }],
    endpoints_links: [],
  });
  return [
    // A Pithos client appends the account.
    service('pithos_object-store', 'object-store', 'v1', '/v1'),
    service('astakos_account', 'account', 'v1.0', ACCOUNT_PATH),
    service('astakos_identity', 'identity', 'v2.0', IDENTITY_PATH),
  ];
}

/** Only adds or removes the prefix, so the response does not disclose which accounts exist. */
async function translateNames({ headers, body }: HttpRequest, identify: Identify): Promise<HttpResponse> {
  if ((await identify(firstHeader(headers, 'x-auth-token'))) === null) return noToken();
  const { uuids, displaynames } = await readJson(body);
  const ids = stringsOf('uuids', uuids).filter((id) => id.startsWith(ACCOUNT_PREFIX));
  const names = stringsOf('displaynames', displaynames);
  return json({
    uuid_catalog: Object.fromEntries(ids.map((id) => [id, id.slice(ACCOUNT_PREFIX.length)])),
    displayname_catalog: Object.fromEntries(names.map((name) => [name, `${ACCOUNT_PREFIX}${name}`])),
  });
}

function stringsOf(field: string, value: unknown): string[] {
  if (value === undefined || value === null) return [];
  if (Array.isArray(value) && value.every((each) => typeof each === 'string')) return value;
  throw new ArchipelagoError('invalid-argument', `The field "${field}" must be an array of strings.`);
}

/** An empty body counts as an empty object. */
export async function readText(body: HttpRequest['body'], maxBytes: number): Promise<string> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of body ?? []) {
    bytes += chunk.byteLength;
    if (bytes > maxBytes) throw new ArchipelagoError('invalid-argument', `The body must not exceed ${maxBytes} bytes.`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString();
}

export async function readJson(body: HttpRequest['body'], maxBytes = MAX_BODY_BYTES): Promise<Record<string, unknown>> {
  const content = await readText(body, maxBytes);
  try {
    return content === '' ? {} : (JSON.parse(content) ?? {});
  } catch {
    throw new ArchipelagoError('invalid-argument', 'The body is not valid JSON.');
  }
}

const noToken = () => unauthorized('unknown', 'The token is missing, invalid or expired. Get one at /auth/v1.0.');
