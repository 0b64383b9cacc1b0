/** Keystone's response to a validation. It gives a verdict that the response supports, or a fault without its text. */
import assert from 'node:assert/strict';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { KeystoneFault, parseValidation, type Validation } from '../../../src/services/keystone/response.ts';
import type { Mutator } from '../mutator.ts';

const TOKEN = {
  user: { id: 'u', name: 'SECRET' },
  project: { id: 'a1'.repeat(16) },
  is_domain: false,
  roles: [{ name: 'Member', domain_id: null }, { name: 'reader' }],
  application_credential: { restricted: true },
  issued_at: '2026-01-01T00:00:00.000000Z',
  expires_at: '2026-01-01T01:00:00.000000Z',
};

export async function fuzzKeystone(mutator: Mutator): Promise<void> {
  const status = mutator.chance(0.8) ? 200 : mutator.pick([201, 302, 401, 403, 404, 500]);
  mutator.hasMutated = status !== 200;
  const body = mutator.json({ token: TOKEN, error: { code: 401, message: 'SECRET' } });
  let verdict: Validation;
  try {
    verdict = parseValidation(status, body, { adminRoles: ['member'], readerRoles: ['reader'] });
  } catch (error) {
    assert(error instanceof KeystoneFault && !error.message.includes('SECRET'), error as Error);
    throw new ArchipelagoError('unavailable', error.message);
  }
  if (typeof verdict === 'string') return assert.equal(verdict === 'invalid', status !== 200);
  const { token } = JSON.parse(body);
  const needed = verdict.isReadOnly ? /^reader$/i : /^member$/i;
  assert(status === 200 && !token.is_domain && token.roles.some(({ name }: { name: string }) => needed.test(name)));
  assert.match(verdict.projectId, /^[0-9a-f]{32}$/);
  assert.deepEqual([verdict.projectId, verdict.userId], [token.project.id, token.user.id]);
  assert(Number.isSafeInteger(verdict.issuedAtMs) && Number.isSafeInteger(verdict.expiresAtMs));
}
