/** The logic of the share dialog against the real gateway. Each editor stands for a tab that has read the share once. */
import { describe, expect, it } from 'vitest';
import { peopleOf, readAccess, ShareEditor } from '../../../src/gateway/files/web/sharing/access.ts';
import { parseGroupMembers, parseRecipients } from '../../../src/gateway/files/web/sharing/recipients.ts';
import { readShownAccess } from '../../../src/gateway/files/web/sharing/shown-access.ts';
import type { Session } from '../../../src/object-client/protocol.ts';
import { withSession } from '../../../src/object-client/session.ts';
import { startGateway } from '../../object-client/support.ts';

const itemOf = (name: string) => ({ account: 'demo', bucket: 'box', name });

function toolsOf(gateway: Awaited<ReturnType<typeof startGateway>>, session: Session) {
  const post = (name: string, headers: Record<string, string>) =>
    gateway.request('POST', `box/${name}?update`, undefined, headers);
  const access = (name: string) => readAccess(session, itemOf(name));
  return {
    gateway,
    session,
    access,
    share: (name: string, value: string) => post(name, { 'x-object-sharing': value }),
    link: (name: string, value = 'folder') => post(name, { 'x-object-public': value }),
    open: async (name: string) => new ShareEditor(session, itemOf(name), await access(name)),
    people: async (name: string) => Object.fromEntries(peopleOf((await access(name)).own)),
    bobReads: (name: string) =>
      withSession(
        gateway.sessionOf('other:bob'),
        async (bob) => (await bob.send({ method: 'HEAD', resource: ['demo', 'box', name] })).status === 200,
      ),
  };
}

const scenario = (run: (tools: ReturnType<typeof toolsOf>) => Promise<void>) => async () => {
  const gateway = await startGateway();
  await gateway.store({ 'a/b/x': '1', 'a/y': '2', 'ab/z': '3' });
  await withSession(gateway.sessionOf(), (session) => run(toolsOf(gateway, session)));
};

describe('an outdated share dialog', () => {
  it(
    'neither grants nor reports a revocation at a name that is gone',
    scenario(async ({ gateway, open, share, people }) => {
      const tabs = [await open('ab/'), await open('ab/z')];
      await gateway.request('DELETE', 'box/ab/z');
      for (const tab of tabs) {
        const changes = [
          tab.add(['other'], 'read', true),
          tab.publish(null),
          tab.remove('other'),
          tab.unpublish('ab/'),
          tab.hide(),
        ];
        await Promise.all(changes.map((change) => expect(change).rejects.toThrow('moved or deleted')));
      }
      await share('ab/', 'read=other');
      await tabs[0]!.remove('other');
      expect(await people('ab/')).toEqual({});
    }),
  );

  it(
    'brings back no grant, even one that is revoked while its request is in flight',
    scenario(async ({ gateway, share, open, people }) => {
      await share('a', 'read=early,late,kept');
      const tab = await open('a/');
      await share('a', 'read=late,kept');
      gateway.intercept(async ({ method }, handle) => {
        if (method !== 'POST') return handle();
        gateway.intercept();
        await share('a', 'read=kept');
        return handle();
      });
      await tab.add(['new'], 'write', true);
      await expect(tab.setRight('early', 'write')).rejects.toThrow('was removed in the meantime');
      expect(await people('a/')).toEqual({ kept: 'read', new: 'write' });
    }),
  );

  it(
    'copies only the inherited people that it has shown, and that still have access',
    scenario(async ({ share, open, people }) => {
      await share('a/', 'read=revoked;write=kept');
      const tab = await open('a/b/');
      await share('a/', 'read=unseen;write=kept');
      await tab.add(['new'], 'read', true);
      await (await open('a/y')).add(['new'], 'read', false);
      expect([await people('a/b/'), await people('a/y')]).toEqual([{ kept: 'write', new: 'read' }, { new: 'read' }]);
    }),
  );

  it(
    'renews no revoked link',
    scenario(async ({ open, access, link }) => {
      await link('a');
      const [tab, { links }] = [await open('a/'), await access('a/')];
      await tab.publish(60, links[0]);
      expect((await access('a/')).links).toEqual([{ ...links[0], publicExpiresAt: expect.any(String) }]);
      await tab.publish(null, links[0]);
      expect((await access('a/')).links).toEqual(links);
      await link('a', 'false');
      await expect(tab.publish(60, links[0])).rejects.toThrow('the link was removed');
      expect((await access('a/')).links).toEqual([]);
    }),
  );
});

describe('removing the last person', () => {
  for (const above of ['a', 'a/', 'a/b'])
    it(
      `exposes nothing to a share of ${above} until the user has seen it`,
      scenario(async ({ share, open, bobReads }) => {
        await share('a/b/', 'read=third');
        const tab = await open('a/b/');
        await share(above, 'read=other');
        await tab.remove('third');
        await expect(tab.inherit()).rejects.toThrow('the folder above has changed');
        expect(await bobReads('a/b/x')).toBe(false);
        await (await open('a/b/')).inherit();
        expect(await bobReads('a/b/x')).toBe(true);
      }),
    );

  it(
    'exposes nothing to a link, and leaves no entry where nothing is above',
    scenario(async ({ share, link, open, access }) => {
      await link('a');
      for (const name of ['a/y', 'ab/z']) {
        await share(name, 'read=third;write=AUTH_third');
        await (await open(name)).remove('third');
      }
      expect((await access('a/y')).own).toMatchObject({ read: ['.none'], write: [] });
      expect((await access('ab/')).inner).toEqual([]);
    }),
  );
});

it(
  'shows the links that reach a file, and what else opens it',
  scenario(async ({ gateway, session, share, link, access }) => {
    for (const name of ['a', 'a/b']) await link(name);
    const linked = async () => (await access('a/b/x')).linkedFolders.map(({ name }) => name);
    expect(await linked()).toEqual(['a/b', 'a']);
    await share('a/b/', 'read=other');
    expect(await linked()).toEqual(['a/b']);
    expect((await readShownAccess(session, itemOf('a/y'))).warnings).toEqual([]);
    await gateway.store({ a: 'file' });
    await gateway.request('POST', 'box', undefined, { 'x-container-read': '.r:*,.rlistings' });
    expect((await readShownAccess(session, itemOf('a'))).warnings.join()).toMatch(/lets anyone read.*the same name/);
  }),
);

it('resolves typed names, and refuses those that could reach the wrong people', () => {
  const directory = { account: 'demo', groups: [{ name: 'team', members: [] }], members: ['carl'] };
  expect(parseRecipients(directory, ' Team, carl,other:bob,')).toEqual(['AUTH_demo:team', 'demo:carl', 'other:bob']);
  for (const text of [' ', 'Anna Smith', 'bob@example.org', '*', '.none', 'a;write=b', 'demo:team'])
    expect(() => parseRecipients(directory, text), text).toThrow();
  expect(() => parseGroupMembers(directory, 'carl,team')).toThrow('can only contain people');
});
