/** Serves the URLs of tickets at the object gateway. */
import * as core from '../../../objects/index.ts';
import { codeOfStatus, ERROR_CODE, withCode } from '../../object-http/error-codes.ts';
import * as http from '../../object-http/exchange.ts';
import { type HttpRequest, type HttpResponse, split, text } from '../../object-http/exchange.ts';
import { archiveResponse } from '../archives/archive.ts';
import { ArchiveMemory } from '../archives/memory.ts';
import { portableName } from '../archives/names.ts';
import { readText } from '../astakos.ts';
import { downloadResponse } from '../downloads.ts';
import { isReading } from '../parsing.ts';
import { displayHeaders } from '../public-links.ts';
import { errorResponse, notAllowed } from '../responses.ts';
import { filenameParameters } from '../temporary-urls.ts';
import { TICKET_LIMITS } from './issue.ts';
import { selectionSource } from './selection.ts';
import * as tickets from './ticket.ts';

const PROTECTION = {
  'cache-control': 'no-store',
  'content-security-policy': 'sandbox allow-downloads',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
  'x-robots-tag': 'noindex',
};
const SHOWN = /^(accept-ranges|content-(length|range|type)|etag|last-modified)$/;
/** The objects of this bucket are raw disks, whose names have no extension. */
const SNAPSHOTS = 'snapshots';
const ENDED = withCode(
  'ticket-ended',
  text(403, 'The ticket has expired or its session has ended. Start the download again.'),
);

export class TicketDownloads implements http.ProtocolHandler {
  private readonly core: core.ObjectCore;
  private readonly memory: ArchiveMemory;

  constructor(objectCore: core.ObjectCore, memory = new ArchiveMemory()) {
    this.core = objectCore;
    this.memory = memory;
  }

  accepts({ url }: Pick<HttpRequest, 'url'>): boolean {
    return url.startsWith(tickets.TICKET_PREFIX);
  }

  classify({ url }: Pick<HttpRequest, 'url'>) {
    return { account: `AUTH_${tickets.payerIn(split(url, '?')[0])}`, operation: 'ticket_download' };
  }

  async handle(request: HttpRequest): Promise<HttpResponse> {
    const response = await this.serve(request).catch(errorResponse);
    const code = response.status >= 400 && { [ERROR_CODE]: codeOfStatus(response.status) };
    return { ...response, headers: { ...PROTECTION, ...code, ...response.headers } };
  }

  private async serve(request: HttpRequest): Promise<HttpResponse> {
    if (request.headers['service-worker'] !== undefined) return text(403, 'A download cannot be a service worker.');
    const { authentication, clock } = this.core;
    const secret = await authentication.users.tokenSecret();
    const ticket = secret === null ? null : tickets.unsealTicket(secret, split(request.url, '?')[0]);
    if (ticket === null || (ticket.expiresAtMs <= clock.wallMs() && !isResumption(request, ticket))) return ENDED;
    const { token, target } = ticket;
    const identity = await authentication.identify(token);
    if (identity === null) return ENDED;
    const caller = { core: core.coreForRequest(this.core, request.keepAlive), token, identity };
    core.chargeTo(caller.core, identity.account);
    const served =
      'folder' in target ? this.archive(request, caller, ticket, target) : file(request, caller, ticket, target);
    const response = await (request.method === 'HEAD' ? served : served.then(http.prefetch)).catch(errorResponse);
    return { ...response, user: `${identity.account}:${identity.user}`, keyName: identity.keyName };
  }

  private async archive(
    request: HttpRequest,
    caller: tickets.Caller,
    { account, container }: tickets.Ticket,
    { folder, names: given, memoryBytes }: tickets.ArchiveTarget,
  ): Promise<HttpResponse> {
    const methods = typeof given === 'string' ? ['POST'] : ['GET', 'HEAD'];
    if (!methods.includes(request.method)) return notAllowed(methods);
    const names = typeof given === 'string' ? await postedNames(request, caller, given) : given;
    const context = await tickets.openTarget(request, caller, { account, container, name: null }, folder);
    const reserve = () => this.memory.reserve(caller.identity.account, memoryBytes);
    return archiveResponse(folder.split('/').at(-2) || container, selectionSource(context, { folder, names }), reserve);
  }
}

async function postedNames(request: HttpRequest, caller: tickets.Caller, digest: string): Promise<string[]> {
  const maxBytes = 2 * TICKET_LIMITS.bodyBytes;
  const form = await tickets.withBodyMemory(request, caller, maxBytes, () => readText(request.body, maxBytes));
  if (tickets.digestOf(form) !== digest) throw new core.ObjectError('forbidden');
  return JSON.parse(Buffer.from(split(form, '=')[1]!, 'base64url').toString());
}

/** The URL does not disclose this ETag, so only a client that has begun the download in time can continue it later. */
const validatorOf = (ticket: tickets.Ticket) => tickets.digestOf(JSON.stringify(ticket));

/** Chromium resumes with `If-Range`, and Firefox with `If-Match`. */
function isResumption({ headers }: HttpRequest, ticket: tickets.Ticket): boolean {
  return [headers['if-range'], headers['if-match']].includes(`"${validatorOf(ticket)}"`);
}

async function file(
  request: HttpRequest,
  caller: tickets.Caller,
  ticket: tickets.Ticket,
  target: tickets.FileTarget,
): Promise<HttpResponse> {
  if (!isReading(request.method)) return notAllowed(['GET', 'HEAD']);
  const { account, container } = ticket;
  const { name, isInline } = target;
  const object = await pinnedObject(await tickets.openTarget(request, caller, { account, container, name }), target);
  if (object === null) return withCode('changed', text(410, 'The file has changed. Start the download again.'));
  const contentType = isInline ? (target.type ?? object.contentType) : 'application/octet-stream';
  const response: HttpResponse = downloadResponse(
    { ...object, contentType, etag: validatorOf(ticket), hasMd5: false },
    request.headers,
  );
  // A browser would save the decoded content, and could not resume that.
  const shown = Object.entries(response.headers).filter(
    ([each]) => SHOWN.test(each) || (isInline && each === 'content-encoding'),
  );
  const fileName = portableName(name.split('/').at(-1)! + (container === SNAPSHOTS ? '.raw' : ''));
  const headers = {
    ...Object.fromEntries(shown),
    ...(isInline && displayHeaders(String(response.headers['content-type']))),
    'content-disposition': `${isInline ? 'inline' : 'attachment'}; ${filenameParameters(fileName)}`,
  };
  return { ...response, headers };
}

/** After an overwrite, only a caller who may read old versions still gets the content. */
async function pinnedObject(context: core.ObjectContext, { etag, version, isSelected }: tickets.FileTarget) {
  if (!isSelected && (version === 'null' || context.found.object !== null)) {
    const current = await core.getObject(context);
    if (current.etag === etag) return current;
  }
  const opened = await (isSelected ? tickets.openSelectedVersion : core.openVersion)(context, version);
  const object = await core.getObject(opened);
  return object.etag === etag ? object : null;
}
