/** What surrounds every page: the navigation, the session, and the state of the connection. */
import { useLayoutEffect } from 'preact/hooks';
import { formatClock } from '../../web/format.ts';
import { matchPath, path } from '../../web/router.ts';
import { Shell } from '../../web/shell.tsx';
import { WithCommands } from './components/finding.tsx';
import { needsAttention, titleOf } from './health.ts';
import { ApiError } from './http.ts';
import { health, watchHealth } from './live-health.ts';
import { PAGES, type PageEntry } from './pages.ts';
import { can, session, signOut } from './session.ts';
import { connection, lastCut } from './stream.ts';
import { Button, Card, Empty, ErrorText, Notice, Page } from './ui.ts';

const isAllowed = ({ needs }: PageEntry) => needs === undefined || can(needs);

export function Frame() {
  useLayoutEffect(watchHealth, []);
  return (
    <Shell
      pages={PAGES.filter(isAllowed)}
      section={`/${path.value.split('/')[1]}`}
      user={session.value?.name ?? ''}
      role={session.value?.role ?? ''}
      onSignOut={signOut}
      notices={[<ConnectionNotice />, path.value !== '/' && <HealthNotice />]}
    >
      <CurrentPage />
    </Shell>
  );
}

function ConnectionNotice() {
  if (connection.value !== 'cut' || lastCut.value === null) return null;
  const { sinceMs, error } = lastCut.value;
  return (
    <div class="connection" role="alert">
      <Notice tone="warning">
        <strong>Connection lost. Reconnecting…</strong>
        {sinceMs !== null && ` This page shows the state at ${formatClock(sinceMs)}.`}
        {error instanceof ApiError && (
          <p class="connection-cause">
            <ErrorText error={error} />
          </p>
        )}
      </Notice>
    </div>
  );
}

/** Names the problems on the other pages. A critical one may explain why their requests fail or wait. */
function HealthNotice() {
  const { state, title, detail, findings } = health.value;
  const problems = findings.filter(needsAttention);
  if (connection.value === 'cut' || (state !== 'unknown' && problems.length === 0)) return null;
  return (
    <div class="outage">
      <Notice tone={state === 'critical' ? 'danger' : 'warning'}>
        <strong>{title}:</strong> {state === 'unknown' ? detail : `${problems.map(titleOf).join('. ')}.`}{' '}
        <a href="#/">Show the next step</a>
        {state === 'critical' && (
          <p class="small">
            <WithCommands text={problems[0]!.message} />
          </p>
        )}
      </Notice>
    </div>
  );
}

function CurrentPage() {
  for (const page of PAGES) {
    const parameters = matchPath(page.path, path.value);
    if (parameters === null) continue;
    if (isAllowed(page)) return <page.view id={parameters['id'] ?? ''} />;
    return deadEnd('Not permitted', `The role ${session.value?.role} cannot open this page.`);
  }
  return deadEnd('Page not found', 'The dashboard has no page at this address.');
}

function deadEnd(title: string, reason: string) {
  const action = <Button href="#/">Go to the overview</Button>;
  return (
    <Page title={title}>
      <Card>
        <Empty icon="info" title={reason} action={action} />
      </Card>
    </Page>
  );
}
