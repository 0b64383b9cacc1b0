/** What surrounds every page: the navigation, the quota, and the work in progress. */
import { path } from '../../web/router.ts';
import { Shell } from '../../web/shell.tsx';
import { Button, Card, Empty, Notice, Page } from '../../web/ui.ts';
import { caller, isAdmin, isRetrying } from './api.ts';
import { PAGES } from './pages.ts';
import { Quota } from './quota.tsx';
import { signOut } from './session.ts';
import { labelOf } from './sharing/labels.ts';
import { Tasks } from './tasks.tsx';
import { UploadPanel } from './uploads/panel.tsx';

export function Frame() {
  if (caller.value === null) return null;
  const { account, user, displayName, role, key } = caller.value;
  const { name, address } = labelOf(`${account}:${user}`);
  const pages = PAGES.filter((page) => page.isAllowed?.() !== false);
  const section = `/${path.value.split('/')[1] || 'files'}`;
  const View = pages.find((page) => page.path === section)?.view ?? NoPage;
  return (
    <Shell
      pages={pages}
      section={section}
      user={name ?? address ?? displayName ?? user}
      role={[(name ?? address) === null && account, role === 'member' && 'member', key.readOnly && 'read-only']
        .filter(Boolean)
        .join(' · ')}
      onSignOut={signOut}
      summary={isAdmin() && <Quota />}
      notices={
        <>
          <Activity />
          <UploadPanel />
        </>
      }
    >
      <View />
    </Shell>
  );
}

function Activity() {
  return (
    <div class="activity" aria-live="polite">
      {isRetrying.value && <Notice tone="warning">The server is busy or out of reach. Trying again…</Notice>}
      <Tasks />
    </div>
  );
}

function NoPage() {
  return (
    <Page title="Page not found">
      <Card>
        <Empty
          icon="info"
          title="This page does not exist, or your key cannot open it."
          action={<Button href="#/files">Go to your files</Button>}
        />
      </Card>
    </Page>
  );
}
