/** Ends access at and below a path. The gateway decides what that takes, and fails if the access continues. */
import { revokeOnOlderNode } from './older-revocations.ts';
import { type Session, utf8 } from './protocol.ts';
import { expectStatus, headerOf, jsonOf, unexpectedResponse } from './responses.ts';
import { type Path, refuseRemainingAccess } from './share-requests.ts';

/** An account includes its users, and read access includes write access. Revoking `.none` ends a hiding. */
export interface Revocation {
  readonly read: readonly string[] | 'all';
  readonly write: readonly string[];
  readonly links: boolean;
}

/** Covers both spellings of a folder. Returns the entries that no share had. */
export async function revokeAccess(session: Session, path: Path, revocation: Revocation): Promise<string[]> {
  const response = await session.send({
    method: 'POST',
    resource: [path.account, path.container],
    query: { shares: 'revoke' },
    headers: { 'content-type': 'application/json' },
    body: utf8(JSON.stringify({ path: path.name, ...revocation })),
  });
  // Version 0.7.0 rejects the parameter.
  if (response.status === 400 && headerOf(response, 'x-error-code') === 'invalid-argument')
    return revokeOnOlderNode(session, path, revocation);
  refuseRemainingAccess(path, response);
  const unmatched = (jsonOf(path, expectStatus(path, response, 200)) as { unmatched?: unknown } | null)?.unmatched;
  if (!Array.isArray(unmatched)) throw unexpectedResponse(path);
  return unmatched;
}
