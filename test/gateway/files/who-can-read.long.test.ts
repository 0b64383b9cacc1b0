/** The files page shows the gateway's list of readers, in Chromium. */
import { expect, it } from 'vitest';
import { shareBrowser } from '../../e2e/support/browser.ts';
import { inspect } from '../../e2e/support/files-page.ts';
import { requireTools } from '../../support/tools.ts';
import { eventually } from './browsing.ts';
import { press, see, seeGone, submit } from './controls.ts';
import { startSite } from './site.ts';

async function startSharedSite() {
  const site = await startSite();
  await site.store({ 'Trip/plan.txt': 'the plan', 'Trip/Notes/a.txt': 'a' });
  const post = async (path: string, headers: Record<string, string>) =>
    expect((await site.request('POST', `${path}?update`, undefined, headers)).status).toBeLessThan(300);
  return {
    ...site,
    post,
    share: (name: string, entries: string) => post(`box/${name}`, { 'x-object-sharing': entries }),
  };
}

requireTools(['chromium'])('the readers on the files page', () => {
  const browser = shareBrowser();

  it('lack removed members and deleted groups', async () => {
    const site = await startSharedSite();
    await site.post('', { 'x-account-group-crew': 'other:bob,demo:carl', 'x-account-group-old': 'ops' });
    await site.share('Trip/', 'read=other,demo:carl,AUTH_demo:old');
    await site.share('Trip/Notes/', 'write=demo:carl');
    await site.post('', { 'x-account-group-old': '' });
    await site.cluster.admin.request('removeUser', { account: 'demo', user: 'carl' });
    const page = await site.open(browser(), { route: '#/files/demo/box/Trip' });
    const namesRemoved = async () => (await page.getByText(/carl|\bold\b/).count()) > 0;
    await see(page, 'Files here can be read by the admins of other.');
    await eventually(() => page.locator('tbody .badge').allTextContents()).toEqual(['Hidden']);
    await press(page, 'Actions for plan.txt', 'Share…');
    await see(page.getByRole('list', { name: 'Inherited access' }), 'The admins of other');
    expect(await namesRemoved()).toBe(false);
    await submit(page, 'Add people or groups', 'ops');
    await see(page, 'Shared with ops.');
    await press(page, 'Done');
    await page.getByRole('link', { name: 'Shared by me' }).press('Enter');
    for (const text of ['Hidden from the folders above', 'other:bob', 'No other access']) await see(page, text);
    expect(await namesRemoved()).toBe(false);
  });

  it('include ACLs, policies and temporary URLs, and the access through a group', async () => {
    const site = await startSharedSite();
    await site.post('', { 'x-account-group-crew': 'demo:carl', 'x-account-meta-temp-url-key': 'secret' });
    await site.post('box', { 'x-container-read': 'ops' });
    await site.share('Trip/', 'read=other;write=AUTH_demo:crew');
    const Resource = 'arn:aws:s3:::box/Trip/*';
    const Statement = [
      { Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: `${Resource}.jpg` },
      { Effect: 'Deny', Principal: { AWS: 'other' }, Action: 's3:GetObject', Resource },
    ];
    const box = { account: 'demo', container: 'box' };
    await site.cluster.objects.changeConfiguration({ ...box, kind: 'policy', text: JSON.stringify({ Statement }) });
    await site.cluster.objects.changeAttributes({ ...box, name: 'Trip/plan.txt', change: { isPublic: true } });
    const page = await site.open(browser(), { route: '#/files/demo/box/Trip' });
    await see(
      page,
      /the group crew\. .*Swift ACL lets all users of ops read and list.*policy blocks the admins of other/,
    );
    await inspect(page, 'readers-heading');
    await page.getByRole('link', { name: 'Shared by me' }).press('Enter');
    for (const text of ["the object's S3 ACL", 'anyone with a temporary URL', 'only box/Trip/*.jpg'])
      await see(page, text);
    await inspect(page, 'readers-by-me');
    await press(page, 'Manage Trip');
    for (const [typed, refusal] of [
      ['Carl', 'Write demo:carl for your user'],
      ['demo:dora', "There is no user 'demo:dora'"],
    ]) {
      await submit(page, 'Add people or groups', typed!);
      await see(page.getByRole('alert'), refusal!);
    }
    await inspect(page, 'readers-refusal');
    await submit(page, 'Add people or groups', 'carl');
    await see(page, 'Can still edit through crew');
    await inspect(page, 'readers-dialog');
    await press(page, 'Remove demo:carl');
    await see(page.getByRole('alert'), /demo:carl can still .* crew/);
    await inspect(page, 'readers-remaining');
  });

  it('are not called absent if the node cannot list them', async () => {
    const site = await startSharedSite();
    // Version 0.7.0 ignores the parameter.
    site.intercept((request, handle) => {
      Object.assign(request, { url: request.url.replace('readers=', 'unknown=') });
      return handle();
    });
    const page = await site.open(browser(), { route: '#/files/demo/box/Trip' });
    await see(page, 'cannot list everyone who has access');
    await press(page, 'Actions for plan.txt', 'Share…');
    await see(page.getByRole('dialog'), 'cannot list everyone who has access');
    await press(page, 'Done');
    await page.getByRole('link', { name: 'Shared by me' }).press('Enter');
    await see(page, 'No groups yet');
    await see(page, 'cannot list everyone who has access');
    await inspect(page, 'readers-old-node');
  });

  it('open a received file itself', async () => {
    const site = await startSharedSite();
    await site.share('Trip/plan.txt', 'read=other');
    const page = await site.open(browser(), { user: 'other:bob', route: '#/shared-with-me' });
    await see(page, 'plan.txt');
    await inspect(page, 'readers-with-me');
    await press(page, 'plan.txt');
    await see(page.getByRole('dialog'), 'the plan');
    await inspect(page, 'readers-preview');
    await page.keyboard.press('Escape');
    await seeGone(page.getByRole('dialog'));
    expect(page.url()).toContain('#/shared-with-me');
  });
});
