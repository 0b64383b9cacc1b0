/** The first page: health, capacity, load and current activity. */
import { computed } from '@preact/signals';
import { api } from '../api.ts';
import { useResource } from '../resource.ts';
import { cluster, connection, load, loadHistory } from '../stream.ts';
import { Badge, LoadCharts, Page } from '../ui.ts';
import { Activity, RecentEvents } from './overview/activity.tsx';
import { FirstSteps } from './overview/first-steps.tsx';
import { ObjectTraffic } from './overview/object-traffic.tsx';
import { Capacity, Health } from './overview/status.tsx';
import { ActiveGateways, BusiestVolumes, Nodes } from './overview/tables.tsx';
import { StandbyOverview } from './standby/card.tsx';

/** The events that can change the summary of the volumes. */
const SUMMARY_EVENTS = /^(volume\.(?!acquired|migrated|takenOver|released|opened|closed)|cluster\.|gc\.resumed)/;

const CONNECTION_BADGES = {
  connecting: ['neutral', 'Connecting'],
  live: ['info', 'Live'],
  cut: ['neutral', 'Not live'],
} as const;

/** All nodes report that they have no client, and object storage was never used. */
const isUnused = computed(
  () =>
    cluster.value?.nodes.every(({ clients }) => clients?.attached === 0) === true &&
    cluster.value.objectIndex.state === 'unused',
);

export function OverviewPage() {
  const summary = useResource((signal) => api('clusterSummary', {}, signal), [], {
    refreshOn: ({ type }) => SUMMARY_EVENTS.test(type),
  });
  const scrub = useResource((signal) => api('scrubStatus', {}, signal), [], { refreshOn: 'scrub.' });
  const [tone, state] = CONNECTION_BADGES[connection.value];
  // `archipelago up` creates one volume.
  const isNew = summary.data !== undefined && summary.data.volumes + summary.data.snapshots <= 1 && isUnused.value;
  const badge = <Badge tone={tone}>{state}</Badge>;
  return (
    <Page title="Overview" badges={badge} actions={<Viewpoint />}>
      <div class="overview">
        <Health summary={summary.data} scrub={scrub.data} />
        <Capacity summary={summary.data} />
      </div>
      <StandbyOverview />
      {isNew && <FirstSteps />}
      <Charts />
      <div class="overview">
        <div class="overview-column">
          <BusiestVolumes />
          <ObjectTraffic />
          <Nodes />
          <ActiveGateways />
        </div>
        <div class="overview-column">
          <Activity />
          <RecentEvents />
        </div>
      </div>
    </Page>
  );
}

/** `archipelago dashboard` may move to another node, and the resource is loaded again with each connection. */
function Viewpoint() {
  const { data } = useResource((signal) => api('identity', {}, signal), []);
  return (
    data && (
      <p class="muted small" title={data.clusterId}>
        Cluster {data.clusterId.slice(0, 8)}, as seen from {data.name}
      </p>
    )
  );
}

function Charts() {
  return <LoadCharts samples={loadHistory.value} stale={load.value === null} />;
}
