/**
 * The Object Storage API of OpenStack (Swift v1) with TempAuth. It answers without knowing of sockets: `server.ts` has
 * those.
 */
import { randomUUID } from 'node:crypto';
import { ArchipelagoError, type Clock } from '../../base/index.ts';
import type { Found, Place } from '../../objects/index.ts';
import { type Authentication, type Identity, mayDo, type Pass, REVOCATION_MS } from '../../objects/index.ts';
import {
  ACCOUNT_PREFIX,
  type Address,
  type Answer,
  decodePath,
  failed,
  headerText,
  json,
  notAllowed,
  one,
  prefetched,
  refused,
  type SwiftRequest,
  split,
  text,
  unauthorized,
} from '../object-http/exchange.ts';
import { answerAccount } from './accounts.ts';
import { answerBulkDelete } from './bulk.ts';
import { answerContainer } from './containers.ts';
import type { Elsewhere, Source } from './copies.ts';
import { answerFiles, fileAt, type ObjectReader } from './files.ts';
import { infoOf } from './info.ts';
import { answerObject, storedObject } from './objects.ts';
import { isSigned, passOf, signedAnswer } from './temporary-urls.ts';
import { refuseUnsupported } from './unsupported.ts';
import { isShortUpload, type ObjectStore, UNSEEN } from './uploads.ts';

const READING = ['GET', 'HEAD'];
const NOTHING: Found = { account: null, container: null, object: null };
/** An upload that has nothing to say for it but its sender. */
const ALONE = { method: 'PUT', pass: null, headers: {}, referer: undefined };

export interface SwiftOptions {
  readonly authentication: Authentication;
  readonly reader: ObjectReader;
  /** Null while there is no table for them. */
  readonly store: ObjectStore | null;
  readonly clock: Clock;
  /** The program's. */
  readonly version: string;
}

/** A request that was let in, and what there is where it goes. */
export interface Visit {
  readonly request: SwiftRequest;
  readonly query: URLSearchParams;
  readonly address: Address;
  readonly found: Found;
  /** May see and change who else may come. */
  readonly isOwner: boolean;
  /**
   * The account whose share of the upload memory the request uses: that of the client, or without a token that of the
   * target.
   */
  readonly tenant: string;
  readonly wallMs: number;
}

/** Who asks. */
interface Caller {
  readonly request: SwiftRequest;
  readonly query: URLSearchParams;
  readonly identity: Identity | null;
  readonly pass: Pass | null;
}

export class Swift {
  private readonly options: SwiftOptions;

  constructor(options: SwiftOptions) {
    this.options = options;
  }

  async answer(request: SwiftRequest): Promise<Answer> {
    const id = `tx${randomUUID().replaceAll('-', '')}`;
    const routed = this.routed(request);
    const { headers, ...answer } = await (request.method === 'GET' ? routed.then(prefetched) : routed).catch(failed);
    return {
      ...answer,
      headers: { 'x-content-type-options': 'nosniff', ...headers, 'x-trans-id': id, 'x-openstack-request-id': id },
    };
  }

  private async routed(request: SwiftRequest): Promise<Answer> {
    const [path = '', query = ''] = split(request.url, '?');
    if (path === '/healthcheck') return text(200, 'OK');
    if (path === '/info') return json(infoOf(this.options.version));
    if (/^\/auth\/v1(\.0)?\/?$/.test(path)) return this.signIn(request);
    const [root = '', ...parts] = path.slice(1).split('/');
    if (root !== 'v1') return text(404, 'There is nothing here. Sign in at /auth/v1.0.');
    const named = await this.addressOf(parts);
    if (named === null) return { ...text(412, ''), body: 'Invalid UTF8 or contains NULL' };
    if (named.account === '') return { ...text(412, ''), body: 'Bad URL' };
    return this.visited(request, new URLSearchParams(query), named);
  }

  /**
   * Swift decodes a path before it splits it, so `%2F` separates like `/`. Returns the address with its prefix, or null
   * for an invalid name.
   */
  private async addressOf(segments: readonly string[]): Promise<Address | null> {
    const names = segments.map(decodePath);
    if (!names.every((name) => name !== null)) return null;
    // Version 0.3.0 could create a container with a slash in its name. Such a container stays reachable for as long as
    // it exists.
    const [first = '', second = ''] = names;
    const mayBeLegacy = second.includes('/') && first.startsWith(ACCOUNT_PREFIX);
    const legacy = mayBeLegacy
      ? await this.look({ account: first.slice(ACCOUNT_PREFIX.length), container: second, object: null })
      : NOTHING;
    const [account = '', container, ...object] = legacy.container === null ? names.join('/').split('/') : names;
    return { account, container: container || null, object: object.join('/') || null };
  }

  private async signIn({ method, headers, origin }: SwiftRequest): Promise<Answer> {
    if (!READING.includes(method)) return notAllowed(READING);
    const user = one(headers, 'x-auth-user') ?? one(headers, 'x-storage-user') ?? '';
    const key = headerText(one(headers, 'x-auth-key') ?? one(headers, 'x-storage-pass') ?? '');
    const [account = '', name = ''] = split(user, ':');
    const issued = await this.options.authentication.signIn(account, name, key);
    if (issued === 'busy') return { ...text(503, 'Too many are signing in.'), headers: { 'retry-after': 1 } };
    if (issued === null)
      return unauthorized(
        account || 'unknown',
        'The user, as ACCOUNT:USER in X-Auth-User, or the key in X-Auth-Key is wrong.',
      );
    const { token, expiresInSeconds } = issued;
    return {
      status: 200,
      headers: {
        'x-storage-url': `${origin}/v1/${ACCOUNT_PREFIX}${account}`,
        'x-auth-token': token,
        'x-storage-token': token,
        'x-auth-token-expires': expiresInSeconds,
      },
      body: '',
    };
  }

  /** `named` is the address with its prefix. */
  private async visited(request: SwiftRequest, query: URLSearchParams, named: Address): Promise<Answer> {
    const { authentication, reader, store } = this.options;
    const token = one(request.headers, 'x-auth-token') ?? one(request.headers, 'x-storage-token');
    const isOurs = named.account.startsWith(ACCOUNT_PREFIX);
    const address = { ...named, account: named.account.slice(ACCOUNT_PREFIX.length) };
    const isCopied = request.method === 'COPY' && store !== null;
    const isFile = address.container !== null && !isCopied && (store === null || reader.has(address.container));
    const identity = await authentication.identify(token);
    if (identity === null && (token !== undefined || !isOurs))
      return unauthorized(named.account, 'X-Auth-Token is missing, wrong or over. Sign in at /auth/v1.0.');
    if (!isOurs) return text(403, 'This account is not yours.');
    if (isFile) return answerFiles(reader, request, query, address, identity);
    const isUnseen =
      address.object !== null &&
      !isSigned(query) &&
      isShortUpload(request) &&
      mayDo({ ...ALONE, ...address, identity }) === 'owner';
    const found = isUnseen ? UNSEEN : await this.look(address);
    const pass = isSigned(query) ? passOf(request, address, query, found, this.options.clock.wallMs()) : null;
    if (isSigned(query) && pass === null)
      return unauthorized(named.account, 'This signed address is over, or was signed for something else.');
    const caller = { request, query, identity, pass };
    // Of where it is copied from, a copy only reads.
    const visit = await this.enter(caller, address, found, isCopied ? 'GET' : request.method);
    if ('status' in visit) return visit;
    const answer = await this.answerWhileAuthorized(visit, caller, token);
    return pass === null ? answer : signedAnswer(answer, request.method, query, address.object ?? '');
  }

  private look({ account, container, object }: Address): Promise<Found> {
    return this.options.store?.objects.look({ account, container, name: object }) ?? Promise.resolve(NOTHING);
  }

  private async enter(caller: Caller, address: Address, found: Found, method: string): Promise<Visit | Answer> {
    const { request, query, identity, pass } = caller;
    const referer = one(request.headers, 'referer');
    let verdict = mayDo({ ...address, method, identity, pass, headers: found.container?.headers ?? {}, referer });
    // An account without users serves only operators: its ACLs and temporary URLs have no effect.
    if (verdict === 'yes' && !(await this.options.authentication.isOpen(address.account)))
      verdict = identity === null || pass !== null ? 'sign in' : 'no';
    if (verdict === 'sign in')
      return unauthorized(`${ACCOUNT_PREFIX}${address.account}`, 'Sign in at /auth/v1.0, and send X-Auth-Token.');
    // Alike for what is there and what is not.
    if (verdict === 'no') return text(403, 'You may not do this here.');
    return {
      request,
      query,
      address,
      found,
      isOwner: verdict === 'owner',
      tenant: identity?.account ?? address.account,
      wallMs: this.options.clock.wallMs(),
    };
  }

  /**
   * A body may take hours to arrive. If the account is removed meanwhile, the request must not change the objects of
   * the name's next holder.
   */
  private async answerWhileAuthorized(visit: Visit, caller: Caller, token: string | undefined): Promise<Answer> {
    const { body, method } = visit.request;
    if (body === undefined || READING.includes(method)) return this.answerVisit(visit, caller);
    const { clock } = this.options;
    const beganMs = clock.nowMs();
    let isRevoked = false;
    const checkedBody = followedBy(body, async () => {
      isRevoked = clock.nowMs() - beganMs > REVOCATION_MS && !(await this.isStillAuthorized(visit, token));
      if (isRevoked) throw new ArchipelagoError('forbidden', 'access was revoked during the request');
    });
    try {
      return await this.answerVisit({ ...visit, request: { ...visit.request, body: checkedBody } }, caller);
    } catch (error) {
      if (isRevoked)
        return unauthorized(`${ACCOUNT_PREFIX}${visit.address.account}`, 'Access was revoked during the request.');
      throw error;
    }
  }

  /** A token or temporary URL that has merely expired since the start of the request still counts. */
  private async isStillAuthorized(
    { request, query, address, wallMs }: Visit,
    token: string | undefined,
  ): Promise<boolean> {
    const [identity, found] = await Promise.all([
      this.options.authentication.identifyAt(token, wallMs - REVOCATION_MS),
      this.look(address),
    ]);
    const pass = isSigned(query) ? passOf(request, address, query, found, wallMs - REVOCATION_MS) : null;
    return !('status' in (await this.enter({ request, query, identity, pass }, address, found, request.method)));
  }

  private async answerVisit(visit: Visit, caller: Caller): Promise<Answer> {
    const { reader, store } = this.options;
    const { request, query, address } = visit;
    const { account, container, object } = address;
    const unsupported = refuseUnsupported(request, query, address);
    if (unsupported !== null) return unsupported;
    if (store !== null && query.has('bulk-delete') && ['POST', 'DELETE'].includes(request.method))
      return visit.isOwner
        ? answerBulkDelete(request, query, account, store.objects)
        : text(403, 'Only users of the account may remove many at once.');
    if (container === null || store === null) {
      const others = caller.identity === null ? [] : await reader.containers(account, caller.identity);
      // Nobody could remove an empty one.
      const shown = others.filter(({ objects }) => objects > 0);
      return answerAccount(visit, store?.objects ?? null, shown);
    }
    if (object === null) return answerContainer(visit, container, store.objects);
    return answerObject(visit, { account, container, name: object }, store, this.elsewhere(caller, store));
  }

  private elsewhere(caller: Caller, store: ObjectStore): Elsewhere {
    const entered = async ({ name, ...place }: Place, method: string) => {
      const address = { ...place, object: name };
      return this.enter(caller, address, await this.look(address), method);
    };
    return {
      target: async (place) => (this.options.reader.has(place.container) ? notAllowed(READING) : entered(place, 'PUT')),
      source: async (place): Promise<Answer | Source> => {
        const { reader } = this.options;
        if (reader.has(place.container)) return fileAt(reader, place, caller.identity);
        const visit = await entered(place, 'GET');
        if ('status' in visit) return visit;
        const { object } = visit.found;
        return object === null
          ? refused('no-object')
          : { object: storedObject(object, place.name, store.data), metadata: object, isStored: true };
      },
    };
  }
}

/** `check` runs after the last piece, and can still fail the body. */
async function* followedBy(body: AsyncIterable<Uint8Array>, check: () => Promise<void>): AsyncGenerator<Uint8Array> {
  yield* body;
  await check();
}
