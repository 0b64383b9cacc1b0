/** Single sign-on: the browser's request, and the provider's responses with a valid signature around the damage. */
import assert from 'node:assert/strict';
import { generateKeyPairSync, sign } from 'node:crypto';
import { z } from 'zod';
import { labelFields, personFields } from '../../../src/api/sso-fields.ts';
import { silentLog } from '../../../src/base/index.ts';
import { SingleSignOn } from '../../../src/gateway/files/oidc/routes.ts';
import type { HttpRequest } from '../../../src/gateway/object-http/exchange.ts';
import type { Mutator } from '../mutator.ts';
import { authentication, ORIGIN, send, stoppedClock } from './gateway.ts';

const { publicKey, privateKey } = generateKeyPairSync('ed25519');
const METADATA = {
  ...{ issuer: ORIGIN, jwks_uri: `${ORIGIN}/keys`, id_token_signing_alg_values_supported: ['EdDSA'] },
  ...{ authorization_endpoint: ORIGIN, token_endpoint: `${ORIGIN}/token`, userinfo_endpoint: `${ORIGIN}/user` },
};
const KEYS = { keys: [{ ...publicKey.export({ format: 'jwk' }), alg: 'EdDSA', use: 'sig' }] };
const responses = new Map<string, string>();
// The provider needs no socket.
const transport = () => async (url: string) =>
  new Response(responses.get(url.slice(ORIGIN.length)), { headers: { 'content-type': 'application/json' } });

const storedPerson = z.object(personFields(z));
const storedLabel = z.object(labelFields(z)).partial().optional();
const createSignOn = () =>
  new SingleSignOn({
    ...{ authentication, clock: stoppedClock(), log: silentLog, transport },
    settings: {
      ...{ issuer: ORIGIN, clientId: 'client', clientSecretFile: null, scopes: ['email'], label: '' },
      ...{ clientAuthentication: 'auto', caFile: null, shareByAddress: false },
      newAccounts: { claim: 'realm.roles', value: 'staff', quotaBytes: 1, quotaObjects: 1 },
    },
    async findUser({ person, quota, label }) {
      storedPerson.parse(person);
      storedLabel.parse(label);
      return quota === null && label === undefined ? 'not-linked' : { account: 'acme', name: 'u', linkId: 'link' };
    },
  });
const encode = (content: string | Buffer) => Buffer.from(content).toString('base64url');

/** The secret is random, and is left out of the mutations of text so that a seed repeats them. */
export async function fuzzSignOn(mutator: Mutator): Promise<void> {
  // An instance caches the metadata.
  const signOn = createSignOn();
  const handler = { handle: (request: HttpRequest) => signOn.handle(request, request.url) };
  responses.set('/.well-known/openid-configuration', mutator.json(METADATA, 0.2));
  responses.set('/keys', mutator.json(KEYS, 0.1));
  const { url, secret } = JSON.parse((await send(handler, ['POST', '/v1/oidc/start'])).body);
  const { state = '', nonce = '' } = Object.fromEntries(new URL(url).searchParams);
  const idToken = { iss: ORIGIN, aud: 'client', sub: 'person', iat: 1, exp: 2 ** 32, nonce: 'NONCE', name: 'A B' };
  const claims = mutator.json(idToken, 0.4).replace('NONCE', nonce);
  const signed = `${encode(mutator.json({ alg: 'EdDSA' }, 0.05))}.${encode(claims)}`;
  const tokens = mutator.json({ access_token: 'a', token_type: 'bearer', id_token: 'JWT' }, 0.1);
  responses.set('/token', tokens.replace('JWT', `${signed}.${encode(sign(null, Buffer.from(signed), privateKey))}`));
  const userInfo = { sub: 'person', email: 'a@b.example', email_verified: true, realm: { roles: ['staff'] } };
  responses.set('/user', mutator.json(userInfo, 0.4));
  const request = mutator.json({ secret: 'SECRET', query: '?code=c&state=STATE' }, 0.4);
  await send(handler, ['POST', '/v1/oidc/finish', {}, request.replace('SECRET', secret).replace('STATE', state)]);
  assert(request.includes('SECRET') && request.includes('STATE') && JSON.parse(claims).nonce === nonce);
}
