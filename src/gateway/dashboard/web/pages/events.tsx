/** What has changed in the cluster and, for admins, who has requested it. */
import { query, setQuery } from '../../../web/router.ts';
import { can } from '../session.ts';
import { Page, Segments } from '../ui.ts';
import { AuditLog } from './events/audit-log.tsx';
import { EventLog } from './events/event-log.tsx';

const VIEWS = [
  [null, 'Changes'],
  ['audit', 'Audit log'],
] as const;

export function EventsPage() {
  const view = can('listAudit') && query.value.get('view') === 'audit' ? 'audit' : null;
  const description =
    view === null
      ? 'The changes in the cluster, as they happen.'
      : 'Who has requested a change, and whose requests were refused.';
  const select = (view: string | null) => setQuery({ view, kind: null });
  const views = can('listAudit') && <Segments label="Log" options={VIEWS} value={view} onChange={select} />;
  return (
    <Page title="Events" description={description} actions={views}>
      {view === null ? <EventLog /> : <AuditLog />}
    </Page>
  );
}
