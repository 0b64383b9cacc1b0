/** What surrounds every page: the navigation, the session, and the state of the connection. */
import { useErrorBoundary, useLayoutEffect, useRef } from 'preact/hooks';
import { WithCommands } from './components/finding.tsx';
import { formatClock } from './format.ts';
import { needsAttention, titleOf } from './health.ts';
import { ApiError } from './http.ts';
import { health, watchHealth } from './live-health.ts';
import { PAGES, type PageEntry } from './pages.ts';
import { matchPath, path } from './router.ts';
import { can, session, signOut } from './session.ts';
import { connection, lastCut } from './stream.ts';
import { isDark, switchTheme } from './theme.ts';
import {
  Button,
  Card,
  clearToasts,
  closeDialog,
  DialogHost,
  Empty,
  ErrorNotice,
  ErrorText,
  Icon,
  Logo,
  Name,
  Notice,
  Page,
  Toasts,
} from './ui.ts';

const isAllowed = ({ needs }: PageEntry) => needs === undefined || can(needs);

export function Frame() {
  const main = useRef<HTMLElement>(null);
  const isFirstPage = useRef(true);
  useLayoutEffect(() => {
    // A new page starts at its top, for the eye and for the keyboard. After a load, the skip link comes first.
    if (!isFirstPage.current) main.current!.focus({ preventScroll: true });
    isFirstPage.current = false;
    scrollTo(0, 0);
    return closeDialog;
  }, [path.value]);
  useLayoutEffect(() => clearToasts, []);
  useLayoutEffect(watchHealth, []);
  const skip = (event: Event) => {
    event.preventDefault();
    main.current!.focus();
  };
  return (
    <div class="frame">
      <header class="sidebar">
        {/* biome-ignore lint/a11y/useValidAnchor: it is a link, but the router would take its fragment for a page. */}
        <a class="skip-link button primary" href="#main" onClick={skip}>
          Skip to content
        </a>
        <a class="brand" href="#/">
          <Logo />
          Archipelago
        </a>
        <Navigation />
        <SessionBox />
      </header>
      <main id="main" ref={main} tabindex={-1} aria-label="Content">
        <ConnectionNotice />
        {path.value !== '/' && <HealthNotice />}
        <CurrentPage key={path.value} />
        <Toasts />
      </main>
      <DialogHost />
    </div>
  );
}

function Navigation() {
  const section = `/${path.value.split('/')[1]}`;
  return (
    <nav aria-label="Main">
      {PAGES.filter(isAllowed).map(
        ({ path, link }) =>
          link && (
            <a href={`#${path}`} aria-current={path === section ? 'page' : undefined}>
              <Icon name={link.icon} />
              {link.text}
            </a>
          ),
      )}
    </nav>
  );
}

function SessionBox() {
  return (
    <div class="session">
      <p class="grow">
        <Name text={session.value?.name ?? ''} /> <span class="role">{session.value?.role}</span>
      </p>
      <Button
        kind="quiet"
        icon={isDark.value ? 'sun' : 'moon'}
        onClick={switchTheme}
        label={`Switch to the ${isDark.value ? 'light' : 'dark'} theme`}
      />
      <Button kind="quiet" icon="leave" label="Sign out" onClick={signOut} />
    </div>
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
  const [error, retry] = useErrorBoundary((thrown) => reportError(thrown));
  if (error)
    return (
      <Page title="This page has failed">
        <ErrorNotice error={error} retry={retry} />
      </Page>
    );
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
