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

const hasFiles = (event: DragEvent) => event.dataTransfer?.types.includes('Files') === true;

// A browser would open a file that no zone accepts, and with that leave the page and end its uploads.
for (const type of ['dragover', 'drop'] as const)
  addEventListener(type, (event) => {
    if (!hasFiles(event) || event.defaultPrevented) return;
    event.preventDefault();
    event.dataTransfer!.dropEffect = 'none';
  });

/** While it is shown, the row of a subfolder accepts files for that, and the rest of the window for the folder. */
export function DropZone({ folder, prepare }: Destination) {
  /** A drag enters an element before it leaves the previous one. */
  const depth = useSignal(0);
  const target = useSignal(folder);
  useLayoutEffect(() => {
    const mounted = new AbortController();
    const handle = (event: DragEvent) => {
      if (event.type === 'dragleave') depth.value = Math.max(0, depth.value - 1);
      if (!hasFiles(event) || document.querySelector('dialog[open]') !== null) return;
      event.preventDefault();
      event.dataTransfer!.dropEffect = 'copy';
      if (event.type === 'dragenter') depth.value++;
      const found = folderAt(event);
      const row = found?.element.matches('tr') && folder.bucket === found.folder.bucket ? found : null;
      const destination = row?.folder ?? folder;
      markTarget(event.type === 'dragenter' || event.type === 'dragover' ? row?.element : undefined);
      if (event.type === 'drop') void startUploads(destination, prepared(droppedSources(event.dataTransfer!), prepare));
      else if (event.type !== 'dragleave' && keyOf(destination) !== keyOf(target.value)) target.value = destination;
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
  }, [folder.account, folder.bucket, folder.name]);
  return (
    depth.value > 0 && (
      <div class="drop-zone">
        <p>
          <Icon name="upload" />
          <span>
            Drop to upload to <StrongName text={displayName(target.value)} />
          </span>
          {prepare === undefined && <FolderReaders folder={target.value} />}
        </p>
      </div>
    )
  );
}
