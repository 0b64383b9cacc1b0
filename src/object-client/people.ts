/** The labels of users, the look-up of an address, and the shares that the user has hidden. */
import { ArchipelagoError, type FoundPerson, isAddress, type PersonLabel } from '../base/portable.ts';
import { type Response, type RouteRequest, type Session, utf8 } from './protocol.ts';
import { expectStatus, headerOf, jsonOf } from './responses.ts';

/** The result lacks the names that do not exist, or that the user may not see. It is null for a confined key. */
export async function fetchLabels(
  session: Session,
  names: readonly string[],
): Promise<Map<string, PersonLabel> | null> {
  const response = await post(session, 'people', { names });
  if (response.status === 403) return null;
  const labels = resultOf('cannot show the names', response);
  return new Map(Object.entries(labels as Record<string, PersonLabel>));
}

export async function findAddress(session: Session, address: string): Promise<FoundPerson> {
  if (!isAddress(address)) throw new ArchipelagoError('invalid-argument', `'${address}' is not an e-mail address`);
  // Retries would only wait for the rate limit.
  const response = await post(session, 'addresses', { address }, { retries: 0 });
  const code = headerOf(response, 'x-error-code');
  if (code === 'rate-limited')
    throw new ArchipelagoError('unavailable', 'too many addresses were looked up', { hint: 'try again in a minute' });
  if (code !== 'not-found' && code !== 'conflict')
    return resultOf(`cannot look up ${address}`, response) as FoundPerson;
  throw new ArchipelagoError(code, new TextDecoder().decode(response.body ?? undefined).trim());
}

/** Replaces each address by its user. Each item may be a comma-separated list. */
export async function resolveAddresses(session: Session, grantees: readonly string[]): Promise<string[]> {
  const resolved: string[] = [];
  for (const each of grantees.flatMap((list) => list.split(',')))
    resolved.push(each.includes('@') ? (await findAddress(session, each.trim())).user : each);
  return resolved;
}

/** Returns null if the key cannot hide shares. */
export async function listHiddenShares(session: Session): Promise<string[] | null> {
  const response = await session.sendToRoute('hidden-shares', { method: 'GET', headers: {} });
  if (response.status === 403) return null;
  return resultOf('cannot list the hidden shares', response) as string[];
}

export async function hideShare(session: Session, id: string, isHidden: boolean): Promise<void> {
  const response = await session.sendToRoute(`hidden-shares/${id}`, {
    method: isHidden ? 'PUT' : 'DELETE',
    headers: {},
  });
  resultOf(`cannot ${isHidden ? 'hide' : 'show'} the share`, response);
}

function post(session: Session, route: string, fields: object, limits: Pick<RouteRequest, 'retries'> = {}) {
  const [headers, body] = [{ 'content-type': 'application/json' }, utf8(JSON.stringify(fields))];
  return session.sendToRoute(route, { method: 'POST', headers, body, ...limits });
}

const resultOf = (subject: string, response: Response) => jsonOf(subject, expectStatus(subject, response, 200, 201));
