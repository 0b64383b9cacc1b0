/** What the key matrix cannot see in one request: filtered listings, and manifests that act later. */
import { describe, expect, it } from 'vitest';
import { type Call, Fixture, hashmap, SWIFT } from './fixture.ts';

async function withKey(...key: Parameters<Fixture['addKey']>) {
  const fixture = await Fixture.create(false);
  await fixture.addKey(...key);
  const send = (...call: Call) => fixture.send('named', call);
  return { fixture, send, statusOf: async (...call: Call) => (await send(...call)).status };
}

describe('a confined key', () => {
  it('creates its bucket, and sees no other', async () => {
    // The name is a prefix of `bucket`.
    const { send, statusOf } = await withKey('anna', { bucket: 'buck' });
    expect((await send(`GET ${SWIFT}?format=json`)).text).toBe('[]');
    expect([await statusOf('PUT /buck'), await statusOf(`PUT ${SWIFT}/buck`)]).toEqual([200, 202]);
    await send('PUT /buck/a', {}, 'abc');
    const headers = { 'x-account-container-count': 1, 'x-account-object-count': 1, 'x-account-bytes-used': 3 };
    expect(await send(`GET ${SWIFT}`)).toMatchObject({ text: 'buck\n', headers });
    expect((await send(`GET ${SWIFT}?marker=buck`)).text).toBe('');
    expect((await send('GET /')).text.match(/<Name>\w+/g)).toEqual(['<Name>buck']);
    for (const path of ['/drop', '/absent', `${SWIFT}/drop`, `${SWIFT}/absent`])
      expect(await send(`GET ${path}`)).toMatchObject({ status: 403, text: expect.stringContaining('confined') });
  });

  it("lists a member's shares only in its bucket", async () => {
    const { fixture, send } = await withKey('carl', { bucket: 'bucket' });
    const share = { 'x-object-sharing': 'read=demo:carl' };
    for (const bucket of ['bucket', 'empty']) await fixture.must(`POST ${SWIFT}/${bucket}/d?update`, share);
    await fixture.send('bob', ['PUT /v1/AUTH_other/bucket']);
    await fixture.send('bob', ['POST /v1/AUTH_other/bucket/d?update', share]);
    expect((await fixture.send('carl', ['GET /v1/'])).text).toBe('AUTH_demo\nAUTH_other\n');
    expect((await send('GET /v1/')).text).toBe('AUTH_demo\n');
    for (const query of ['', '?shared']) expect((await send(`GET ${SWIFT}${query}`)).text).toBe('bucket\n');
  });

  it('uses only the blocks that it has posted itself, to its bucket', async () => {
    const { fixture, statusOf } = await withKey('anna', { bucket: 'empty' });
    const post = (bucket: string): Call => [
      `POST ${SWIFT}/${bucket}?update`,
      { 'content-type': 'application/octet-stream' },
      'block',
    ];
    const commit: Call = [`PUT ${SWIFT}/empty/a?hashmap`, {}, hashmap('block')];
    await fixture.must(...post('bucket'));
    expect([await statusOf(...post('bucket')), await statusOf(...commit)]).toEqual([403, 409]);
    expect([await statusOf(...post('empty')), await statusOf(...commit)]).toEqual([202, 201]);
  });
});

describe('the manifest of a restricted key', () => {
  it('is served by a link only if it cannot reach new objects', async () => {
    const { fixture, send } = await withKey('anna', { bucket: 'bucket' });
    const linked = `${SWIFT}/bucket/d/listed-name`;
    const visit = () => fixture.send('anonymous', ['GET /v1/public/{link}']);
    await send(`PUT ${linked}?multipart-manifest=put`, {}, '[{"path":"bucket/d/part"}]');
    expect((await visit()).text).toBe('current-content');
    for (const method of ['PUT', 'POST']) {
      await fixture.must(`PUT ${linked}`);
      await send(`${method} ${linked}`, { 'x-object-manifest': 'bucket/d/part' });
      expect((await visit()).status).toBe(409);
    }
    const headers = { 'x-object-modified-by': 'demo:anna' };
    expect(await send(`GET ${linked}`)).toMatchObject({ text: 'current-content', headers });
    await fixture.must(`COPY ${linked}?multipart-manifest=get`, { destination: 'bucket/d/listed-name' });
    expect((await visit()).text).toBe('current-content');
  });

  it('does not lead out of the bucket through a later manifest of the same user', async () => {
    const { fixture, send } = await withKey('anna', { bucket: 'empty' });
    await send(`PUT ${SWIFT}/empty/dynamic`, { 'x-object-manifest': 'empty/later' });
    fixture.clock.advance(10);
    const { token } = await fixture.users.addKey('demo:anna', 'wider', { expiresAtMs: Date.UTC(2027, 0) });
    for (const caller of ['anonymous', 'anna'] as const) {
      const put: Call = [`PUT ${SWIFT}/empty/later?multipart-manifest=put`, token, '[{"path":"bucket/d/part"}]'];
      expect((await fixture.send(caller, put)).status).toBe(201);
      expect((await fixture.send('anna', [`GET ${SWIFT}/empty/dynamic`])).status).toBe(409);
    }
  });
});
