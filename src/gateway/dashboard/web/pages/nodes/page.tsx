/** The members of the cluster: their state, their load and response times, and the invitations for new ones. */
import type { ClusterView } from '../../../../../api/admin.ts';
import { formatCount, plural } from '../../../../web/format.ts';
import { query, setQuery } from '../../../../web/router.ts';
import { isStatusCurrent } from '../../live-health.ts';
import { can } from '../../session.ts';
import { cluster } from '../../stream.ts';
import { Button, Empty, Loading, Notice, Page, Search } from '../../ui.ts';
import { confirmFinishUpgrade } from './actions.tsx';
import { DiskCaches } from './disk-caches.tsx';
import { Gateways } from './gateways.tsx';
import { Invitations, showInvite } from './invitations.tsx';
import { byImportance, searchNodes } from './selection.ts';
import { Members, PAGE_NODES, Performance } from './tables.tsx';

export function NodesPage() {
  const view = cluster.value;
  if (view === null)
    return (
      <Page title="Nodes">
        <Loading />
      </Page>
    );
  const invite = can('invite') && (
    <Button kind="primary" icon="plus" disabled={!view.quorum} onClick={showInvite}>
      Invite a node
    </Button>
  );
  return (
    <Page title="Nodes" description={summarize(view)} actions={invite}>
      {isStatusCurrent.value && <Upgrade view={view} />}
      <NodeTables view={view} />
      {can('listInvitations') && view.quorum && <Invitations />}
    </Page>
  );
}

function NodeTables({ view }: { view: ClusterView }) {
  const search = query.value.get('search') ?? '';
  const isLarge = view.nodes.length > PAGE_NODES;
  const rows = isLarge ? byImportance(searchNodes(view.nodes, search)) : view.nodes;
  return (
    <>
      {isLarge && (
        <search class="toolbar">
          <Search
            label="Search names, hosts, zones, roles and versions"
            value={search}
            onChange={(search) => setQuery({ search })}
          />
        </search>
      )}
      {rows.length === 0 ? (
        <Empty icon="search" title="No node matches" />
      ) : (
        <>
          <Members view={view} rows={rows} />
          <Performance view={view} rows={rows} />
          <DiskCaches nodes={rows} pageRows={PAGE_NODES} />
          <Gateways nodes={rows} pageRows={PAGE_NODES} />
        </>
      )}
    </>
  );
}

function summarize({ nodes, leader, term, quorum, level }: ClusterView): string {
  if (!isStatusCurrent.value) return `${plural(nodes.length, 'node')}, as last reported.`;
  const up = nodes.filter((node) => node.up).length;
  const count = `${formatCount(up)} of ${plural(nodes.length, 'node')} ${up === 1 ? 'is' : 'are'} up.`;
  const leadership = quorum ? `The leader is ${leader}, in term ${term}.` : 'There is no leader.';
  return `${count} ${leadership} Feature level ${level}.`;
}

function Upgrade({ view }: { view: ClusterView }) {
  const { quorum, nodes, level, latestLevel } = view;
  if (!quorum || level >= latestLevel) return null;
  const isUniform = nodes.every(({ version }) => version === nodes[0]?.version);
  const finish = isUniform && can('finishUpgrade') && (
    <Button small onClick={confirmFinishUpgrade}>
      Finish the upgrade
    </Button>
  );
  return (
    <Notice action={finish}>
      Feature level {latestLevel} is available{isUniform ? '' : ' once all nodes run the new version'}.
    </Notice>
  );
}
