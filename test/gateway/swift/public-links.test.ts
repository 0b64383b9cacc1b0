import { describe, expect, it } from 'vitest';
import { loggablePath } from '../../../src/gateway/object-http/access-log.ts';
import { BOX, newSharers } from './sharers.ts';

const REVOKE = { 'x-object-public': 'False' };

describe('a public link', () => {
  it('serves its object with ranges, in a sandbox and without private metadata', async () => {
    const { must, publish, fetch, status } = await newSharers([]);
    await must(`PUT ${BOX}/a/page.html`, { 'x-object-meta-note': 'private' }, '<p>text');
    const link = await publish('a/page.html');
    const { headers, text } = await fetch(`${link}?hashmap`);
    expect([text, headers['content-security-policy'], headers['cache-control']]).toEqual([
      '<p>text',
      'sandbox',
      'no-cache',
    ]);
    expect(JSON.stringify(headers)).not.toMatch(/private|demo|x-object/);
    expect(await fetch(link, { headers: { range: 'bytes=3-' } })).toMatchObject({ status: 206, text: 'text' });
    for (const method of ['PUT', 'POST', 'DELETE', 'COPY']) expect((await fetch(link, { method })).status).toBe(405);
    for (const url of [`${link}0`, `${link}/x`, link.slice(0, -40)]) expect((await fetch(url)).status).toBe(404);
    expect(await status('anonymous', `GET ${BOX}/a/page.html`)).toBe(401);
    expect(loggablePath(link)).toBe('/v1/public/REDACTED');
  });

  it('has a charset for text, and an origin only for exact media types', async () => {
    const { must, publish, fetch } = await newSharers(['a']);
    const link = await publish('a');
    for (const [stored, sent, policy] of [
      ['text/plain', 'text/plain; charset=utf-8', 'sandbox'],
      ['text/plain; charset=iso-8859-7', null, 'sandbox'],
      ['audio/wav; a=b, text/html', 'audio/wav', 'sandbox allow-same-origin'],
      ['audio/wav, text/html', null, 'sandbox'],
      ['video/x+xml', null, 'sandbox'],
    ] as const) {
      await must(`PUT ${BOX}/a`, { 'content-type': stored });
      expect((await fetch(link)).headers).toMatchObject({
        'content-type': sent ?? stored,
        'content-security-policy': policy,
      });
    }
    expect((await fetch(link, { headers: { 'service-worker': 'script' } })).status).toBe(403);
  });

  it('outlives overwriting, and never works again after a revocation, deletion or expiry', async () => {
    const { must, publish, fetch, clock, sharingKeys } = await newSharers(['a']);
    const links = [await publish('a')];
    await must(`PUT ${BOX}/a`, {}, 'new');
    expect([await publish('a'), (await fetch(links[0]!)).text]).toEqual([links[0], 'new']);
    await must(`POST ${BOX}/a?update`, REVOKE);
    links.push(await publish('a'));
    await must(`DELETE ${BOX}/a`);
    await must(`PUT ${BOX}/a`, { 'x-delete-after': '10' });
    links.push(await publish('a'));
    clock.advance(11_000);
    await must(`PUT ${BOX}/a`);
    expect([new Set(links).size, sharingKeys()]).toEqual([3, []]);
    for (const link of links) expect((await fetch(link)).status).toBe(404);
  });

  it('is refused for a folder, which is then not shared either', async () => {
    const { must, as, sharingKeys } = await newSharers(['a/x']);
    await must(`PUT ${BOX}/marker`, { 'content-type': 'application/directory' });
    for (const [name, status] of [
      ['a', 404],
      ['marker', 400],
    ] as const) {
      const headers = { 'x-object-public': 'true', 'x-object-sharing': 'read=other' };
      const response = await as('anna', `POST ${BOX}/${name}?update`, headers);
      expect([response.status, String(response.body)]).toEqual([status, expect.stringContaining('folder cannot')]);
    }
    expect(sharingKeys()).toEqual([]);
  });
});
