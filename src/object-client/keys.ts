/** A user's keys, and the members of an account. */
import {
  ArchipelagoError,
  type CallerDescription,
  type IssuedKey,
  type KeyDescription,
  type MemberDescription,
  type Revocation,
} from '../base/portable.ts';
import { type Response, type RouteRequest, type Session, utf8 } from './protocol.ts';
import { amendError, expectStatus, headerOf, jsonOf } from './responses.ts';

interface KeyOptions {
  readonly readOnly: boolean;
  readonly bucket: string | null;
  readonly expiresInSeconds: number | null;
}

const NAME = /^[A-Za-z0-9][\w.-]{0,63}$/;
const UNCONFIRMED = 'the key no longer works at this gateway, but the confirmation for all nodes was lost';

export const describeCaller = (session: Session) =>
  call<CallerDescription>(session, 'cannot describe the key', 'GET', 'whoami');

export const listKeys = (session: Session) => call<KeyDescription[]>(session, 'cannot list the keys', 'GET', 'keys');

export const createKey = (session: Session, name: string, options: KeyOptions) =>
  call<IssuedKey>(session, 'cannot create the key', 'PUT', `keys/${checked(name)}`, options);

export async function revokeKey(session: Session, name: string): Promise<Revocation> {
  const response = await send(session, 'DELETE', `keys/${checked(name)}`);
  // A key that has revoked itself cannot repeat the request.
  const isRejected = response.status === 401 || headerOf(response, 'x-error-code') === 'forbidden';
  if (name === session.keyName && response.isRetry && isRejected) return { name, warnings: [UNCONFIRMED] };
  return resultOf('cannot revoke the key', response);
}

export const listMembers = (session: Session) =>
  call<MemberDescription[]>(session, 'cannot list the members', 'GET', 'members');

export const addMember = (session: Session, name: string) =>
  call<IssuedKey>(session, 'cannot add the member', 'PUT', `members/${checked(name)}`);

export const rekeyMember = (session: Session, name: string) =>
  call<IssuedKey>(session, "cannot replace the member's keys", 'POST', `members/${checked(name)}/key`);

export const removeMember = (session: Session, name: string) =>
  call<Revocation>(session, 'cannot remove the member', 'DELETE', `members/${checked(name)}`);

function checked(name: string): string {
  if (NAME.test(name)) return name;
  throw new ArchipelagoError('invalid-argument', `'${name}' is not a valid name`, {
    hint: 'use 1 to 64 of A-Z a-z 0-9 . _ - and start with a letter or digit',
  });
}

async function call<Result>(
  session: Session,
  subject: string,
  method: RouteRequest['method'],
  route: string,
  body?: object,
): Promise<Result> {
  return resultOf(subject, await send(session, method, route, body));
}

function send(session: Session, method: RouteRequest['method'], route: string, body?: object): Promise<Response> {
  // A page that is served over plain HTTP has no `randomUUID`.
  const id = Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, '0'));
  const headers = { 'idempotency-key': id.join(''), ...(body && { 'content-type': 'application/json' }) };
  return session.sendToRoute(route, { method, headers, ...(body && { body: utf8(JSON.stringify(body)) }) });
}

function resultOf<Result>(subject: string, response: Response): Result {
  try {
    return jsonOf(subject, expectStatus(subject, response, 200, 201)) as Result;
  } catch (error) {
    throw headerOf(response, 'x-error-code') === 'exists' ? amendError(error as ArchipelagoError, 'exists', []) : error;
  }
}
