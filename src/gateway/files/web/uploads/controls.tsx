/** The ways to start an upload. */
import { useSignal } from '@preact/signals';
import { useLayoutEffect } from 'preact/hooks';
import { Button, Icon, StrongName } from '../../../web/ui.ts';
import { folderAt, markTarget } from '../drop-targets.ts';
import { baseName, displayName, keyOf, type Place, parentOf } from '../places.ts';
import { FolderReaders } from '../sharing/readers.tsx';
import { choose } from './chooser.ts';
import type { Source } from './queue.ts';
import { droppedSources } from './sources.ts';
import { startUploads } from './state.ts';

interface Destination {
  folder: Place;
  /** Runs between the user's choice and the uploads. */
  prepare?: (() => Promise<void>) | undefined;
}

async function prepared(sources: Source[] | Promise<Source[]>, prepare: Destination['prepare']): Promise<Source[]> {
  const [found] = await Promise.all([sources, prepare?.()]);
  return found;
}

export function UploadButtons(destination: Destination) {
  return (
    <>
      <UploadButton text="Upload folder" {...destination} picksFolder />
      <UploadButton text="Upload files" {...destination} />
    </>
  );
}

interface UploadButtonProps extends Destination {
  text: string;
  picksFolder?: boolean;
}

export function UploadButton({ text, folder, picksFolder = false, prepare }: UploadButtonProps) {
  const start = (sources: Source[]) => void startUploads(folder, prepared(sources, prepare));
  return (
    <Button
      kind={picksFolder ? undefined : 'primary'}
      icon="upload"
      onClick={() => choose(picksFolder ? 'folder' : 'files', start)}
    >
      {text}
    </Button>
  );
}

/** The chosen file takes the name of the existing one, whatever its own is. The queue asks before it replaces. */
export function uploadNewVersion(file: Place): void {
  choose('file', (sources) => {
    const renamed = sources.map((source) => ({ ...source, path: baseName(file) }));
    void startUploads(parentOf(file), renamed);
  });
}

const keyOrNull = (place: Place | undefined) => (place ? keyOf(place) : null);
const hasFiles = (event: DragEvent) => event.dataTransfer?.types.includes('Files') === true;

// A browser would open a file that no zone accepts, and with that leave the page and end its uploads.
for (const type of ['dragover', 'drop'] as const)
  addEventListener(type, (event) => {
    if (!hasFiles(event) || event.defaultPrevented) return;
    event.preventDefault();
    event.dataTransfer!.dropEffect = 'none';
  });

function rowAt(event: DragEvent) {
  const found = folderAt(event);
  return found?.element.matches('tr') ? found : null;
}

/**
 * While it is shown, the row of a folder or a bucket accepts files for that, and the rest of the window for `folder`.
 * Without `folder`, only the rows accept files.
 */
export function DropZone({ folder, prepare }: Partial<Destination>) {
  /** A drag enters an element before it leaves the previous one. */
  const depth = useSignal(0);
  const target = useSignal(folder);
  useLayoutEffect(() => {
    const mounted = new AbortController();
    const handle = (event: DragEvent) => {
      if (event.type === 'dragleave') depth.value = Math.max(0, depth.value - 1);
      if (!hasFiles(event) || document.querySelector('dialog[open]') !== null) return;
      const row = rowAt(event);
      const destination = row?.folder ?? folder;
      event.preventDefault();
      event.dataTransfer!.dropEffect = destination ? 'copy' : 'none';
      if (event.type === 'dragenter') depth.value++;
      const isHovering = ['dragenter', 'dragover'].includes(event.type);
      markTarget(isHovering ? row?.element : undefined);
      if (isHovering && keyOrNull(destination) !== keyOrNull(target.value)) target.value = destination;
      if (event.type !== 'drop' || destination === undefined) return;
      void startUploads(destination, prepared(droppedSources(event.dataTransfer!), row ? undefined : prepare));
    };
    // An element that is removed during a drag reports no leaving. The pointer moves again only after the drag.
    const reset = () => {
      depth.value = 0;
    };
    const { signal } = mounted;
    for (const type of ['dragenter', 'dragover', 'dragleave', 'drop'] as const)
      document.addEventListener(type, handle, { signal });
    for (const type of ['drop', 'pointermove']) document.addEventListener(type, reset, { signal });
    return () => mounted.abort();
  }, [keyOrNull(folder)]);
  return (
    depth.value > 0 && (
      <div class="drop-zone">
        <p>
          <Icon name="upload" />
          {target.value ? (
            <>
              <span>
                Drop to upload to <StrongName text={displayName(target.value)} />
              </span>
              <FolderReaders key={keyOf(target.value)} folder={target.value} />
            </>
          ) : (
            <span>Drop on a bucket to upload to it</span>
          )}
        </p>
      </div>
    )
  );
}
