/** The entry point of the files page. */
import { render } from 'preact';
import { setErrorWording } from '../../web/ui.ts';
import { rewordError } from './errors.ts';
import { Frame } from './frame.tsx';
import { resumeSession, session, storedToken } from './session.ts';
import { ResumePage, SignInPage } from './sign-in.tsx';

function App() {
  if (session.value !== null) return <Frame key={`${session.value.account}:${session.value.user}`} />;
  return storedToken.value === null ? <SignInPage /> : <ResumePage />;
}

setErrorWording(rewordError);
storedToken.subscribe(() => void resumeSession());
render(<App />, document.getElementById('app')!);
