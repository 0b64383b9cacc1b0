/** `POST /v1/tickets`. It checks all that the download will check, because a browser hides the errors of a download. */
import { ArchipelagoError, abbreviate } from '../../../base/index.ts';
import * as core from '../../../objects/index.ts';
import { type HttpRequest, type HttpResponse, json, text } from '../../object-http/exchange.ts';
import { TOO_MANY_FILES } from '../archives/archive.ts';
import { readJson } from '../astakos.ts';
import { MEDIA } from '../public-links.ts';
import { notAllowed } from '../responses.ts';
import { parseVersion } from '../versions.ts';
import { measureSelection } from './selection.ts';
import {
  type Caller,
  digestOf,
  openSelectedVersion,
  openTarget,
  sealTicket,
  type Ticket,
  withBodyMemory,
} from './ticket.ts';

export const TICKETS_PATH = '/v1/tickets';
export const TICKET_LIMITS = { seconds: 300, mediaSeconds: 6 * 3600, names: 10_000, bodyBytes: 1 << 20 };
/** Proxies limit a request line to about 8 KiB. */
const MAX_NAMES_IN_URL_BYTES = 2048;

type Fields = Record<string, unknown>;
type Bucket = Pick<Ticket, 'account' | 'container'>;

interface Grant {
  readonly target: Ticket['target'];
  readonly seconds: number;
  readonly form?: { readonly names: string };
}

export async function issueTicket(request: HttpRequest, caller: Caller): Promise<HttpResponse> {
  if (request.method !== 'POST') return notAllowed(['POST']);
  return withBodyMemory(request, caller, TICKET_LIMITS.bodyBytes, () => respond(request, caller));
}

async function respond(request: HttpRequest, caller: Caller): Promise<HttpResponse> {
  const { core: objectCore, token, identity } = caller;
  const { account = identity.account, bucket, ...fields } = await readJson(request.body, TICKET_LIMITS.bodyBytes);
  if (!isName(account, core.MAX_ACCOUNT_NAME_BYTES) || !isName(bucket, core.MAX_CONTAINER_BYTES))
    throw invalid('"account" and "bucket" must be the names of an account and one of its buckets.');
  const place = { account, container: bucket };
  const grant = await ('folder' in fields ? grantArchive : grantFile)(request, caller, place, fields);
  if (grant === null) return text(413, TOO_MANY_FILES);
  const { target, seconds, form } = grant;
  const expiresAtMs = objectCore.clock.wallMs() + seconds * 1000;
  const secret = await objectCore.authentication.users.tokenSecret();
  const path = sealTicket(secret!, identity.account, { token, expiresAtMs, ...place, target });
  return { ...json({ url: request.origin + path, expiresAt: new Date(expiresAtMs).toISOString(), form }), status: 201 };
}

async function grantFile(request: HttpRequest, caller: Caller, bucket: Bucket, fields: Fields): Promise<Grant> {
  const { name, versionId = null, inline = false, ...unknown } = fields;
  refuseUnknown(unknown);
  if (!isName(name)) throw invalid('The body must have the "name" of an object, or a "folder".');
  if (typeof inline !== 'boolean' && inline !== 'pdf') throw invalid('"inline" must be true, false or "pdf".');
  if (typeof versionId === 'object' && versionId !== null) throw invalid('"versionId" must be a string.');
  const isSelected = versionId !== null;
  const current = await openTarget(request, caller, { ...bucket, name });
  const context = isSelected ? await openSelectedVersion(current, parseVersion(String(versionId))) : current;
  const { etag, contentType } = await core.getObject(context);
  const display = { isInline: inline !== false, ...(inline === 'pdf' && { type: 'application/pdf' }) };
  return {
    target: { name, etag, version: core.idOf(context.found.object ?? {}), isSelected, ...display },
    // A player requests ranges for as long as it plays, and sends no validator with them.
    seconds: inline === true && isPlayable(name, contentType) ? TICKET_LIMITS.mediaSeconds : TICKET_LIMITS.seconds,
  };
}

/** Many clients upload without a type, and players do not need one. */
const isPlayable = (name: string, type: string) =>
  MEDIA.test(type) || /\.(aac|flac|m4[abv]|mkv|mov|mp[34]|og[agv]|opus|wav|webm)$/i.test(name);

async function grantArchive(
  request: HttpRequest,
  caller: Caller,
  bucket: Bucket,
  fields: Fields,
): Promise<Grant | null> {
  const { folder, names: selected = null, ...unknown } = fields;
  refuseUnknown(unknown);
  if (typeof folder !== 'string' || (folder !== '' && !(isName(folder) && folder.endsWith('/'))))
    throw invalid('"folder" must be empty, or end with a slash.');
  const names = selected === null ? null : parseSelection(folder, selected);
  const context = await openTarget(request, caller, { ...bucket, name: null }, folder);
  const memoryBytes = await measureSelection(context, { folder, names });
  if (memoryBytes === null) return null;
  const { seconds } = TICKET_LIMITS;
  const listed = Buffer.from(JSON.stringify(names));
  if (listed.byteLength <= MAX_NAMES_IN_URL_BYTES) return { target: { folder, names, memoryBytes }, seconds };
  const form = { names: listed.toString('base64url') };
  return { target: { folder, names: digestOf(`names=${form.names}`), memoryBytes }, seconds, form };
}

/** Leaves out each name that another one covers. */
function parseSelection(folder: string, names: unknown): string[] {
  const isValid = (name: unknown) => isName(name, core.MAX_NAME_BYTES - Buffer.byteLength(folder));
  if (!Array.isArray(names) || names.length === 0 || names.length > TICKET_LIMITS.names || !names.every(isValid))
    throw invalid(`"names" must list 1 to ${TICKET_LIMITS.names} names within the folder.`);
  const kept: string[] = [];
  for (const name of names.sort()) {
    const last = kept.at(-1);
    if (name !== last && !(last?.endsWith('/') && name.startsWith(last))) kept.push(name);
  }
  return kept;
}

function isName(value: unknown, maxBytes: number = core.MAX_NAME_BYTES): value is string {
  if (typeof value !== 'string' || value === '') return false;
  return value.isWellFormed() && !value.includes('\0') && Buffer.byteLength(value) <= maxBytes;
}

function refuseUnknown(fields: Fields): void {
  const [name] = Object.keys(fields);
  if (name !== undefined) throw invalid(`"${abbreviate(name, 64)}" is not a field of this ticket.`);
}

const invalid = (message: string) => new ArchipelagoError('invalid-argument', message);
