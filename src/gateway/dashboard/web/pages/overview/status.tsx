/** The cards of health and capacity. */

import type { ScrubView, SummaryView } from '../../../../../api/admin.ts';
import { isStoreScarce } from '../../../../../api/health.ts';
import { formatBytes, formatCount, formatPercent } from '../../format.ts';
import { assessHealth, type Finding } from '../../health.ts';
import type { Resource } from '../../resource.ts';
import { cluster, connection, isLagging } from '../../stream.ts';
import { Card, Icon, Meter, Snippet, Stats, Status, Time } from '../../ui.ts';
import { tick } from '../../visibility.ts';

const settled = <Data,>({ data, error }: Resource<Data>) => data ?? (error === null ? undefined : null);

export function Health({ summary, scrub }: { summary: Resource<SummaryView>; scrub: Resource<ScrubView> }) {
  const [first, ...others] = assessHealth({
    connection: connection.value,
    isLagging: isLagging.value,
    cluster: cluster.value,
    summary: settled(summary),
    scrub: settled(scrub),
    nowMs: tick.value,
  });
  return (
    <section class={`card health ${first.tone}`} aria-label="Health">
      <div class="health-main">
        <Icon name={first.tone} />
        <div class="stack grow">
          <p class="health-sentence" aria-live="polite" aria-atomic="true">
            <strong>{first.title}:</strong> {first.detail}
          </p>
          <NextStep finding={first} />
        </div>
      </div>
      {others.map((finding) => (
        <div class="health-other stack">
          <p>
            <Status tone={finding.tone}>{finding.title}:</Status> {finding.detail}
          </p>
          <NextStep finding={finding} />
        </div>
      ))}
      <div class="health-figures">
        <Figures summary={summary.data} scrub={scrub.data} />
      </div>
    </section>
  );
}

function NextStep({ finding: { step, command, link } }: { finding: Finding }) {
  return (
    <>
      {step && (
        <p>
          {step} {link && <a href={link.href}>{link.text}</a>}
        </p>
      )}
      {command && <Snippet text={command} label="command" />}
    </>
  );
}

const atLeast = (count: number | undefined) =>
  count ? (
    <>
      {formatCount(count)}
      <small> or more</small>
    </>
  ) : (
    '–'
  );

function Figures({ summary, scrub }: { summary: SummaryView | undefined; scrub: ScrubView | undefined }) {
  const nodes = connection.value === 'live' ? cluster.value?.nodes : undefined;
  const up = nodes?.filter((node) => node.up).length;
  const clients = nodes?.reduce((sum, node) => sum + (node.clients?.attached ?? 0), 0);
  const isPartial = nodes?.some((node) => node.clients === undefined);
  const lastScrub = scrub?.last ? <Time value={scrub.last.finishedAt} /> : 'None yet';
  return (
    <Stats
      items={[
        [
          'Nodes up',
          nodes ? (
            <>
              {up}
              <small> of {nodes.length}</small>
            </>
          ) : (
            '–'
          ),
        ],
        ['Volumes', formatCount(summary?.volumes)],
        ['Snapshots', formatCount(summary?.snapshots)],
        ['Clients', isPartial ? atLeast(clients) : formatCount(clients)],
        ['Last scrub', scrub === undefined ? '–' : scrub.running ? 'Running' : lastScrub],
      ]}
    />
  );
}

export function Capacity({ summary }: { summary: SummaryView | undefined }) {
  // A node that cannot measure its store reports no location, and 0 bytes.
  const store = cluster.value?.store.location ? cluster.value.store : null;
  const totalBytes = store === null || store.availableBytes === null ? null : store.usedBytes + store.availableBytes;
  const level = store && totalBytes ? { value: store.usedBytes, max: totalBytes } : null;
  const tone = store && isStoreScarce(store) ? (store.availableBytes === 0 ? 'danger' : 'warning') : 'info';
  const share = totalBytes ? <small> of {formatBytes(totalBytes)} used</small> : <small> used</small>;
  const details = (
    <a class="button quiet small" href="#/space" aria-label="Details of the space">
      Details
    </a>
  );
  return (
    <Card title="Capacity" actions={details}>
      <div class="capacity">
        <p class="figure">
          {formatBytes(store?.usedBytes)}
          {share}
        </p>
        {level && (
          <div class="row nowrap muted small">
            <Meter label="Used space" {...level} tone={tone} />
            {formatPercent(level.value / level.max)}
          </div>
        )}
        <dl>
          <div>
            <dt>Available</dt>
            <dd>{formatBytes(store?.availableBytes)}</dd>
          </div>
          <div>
            <dt>Provisioned</dt>
            <dd>{formatBytes(summary?.provisionedBytes)}</dd>
          </div>
          <div>
            <dt>Store</dt>
            <dd title={store?.location}>{cluster.value?.store.kind ?? '–'}</dd>
          </div>
        </dl>
      </div>
    </Card>
  );
}
