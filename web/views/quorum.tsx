/** The quorum indicator: one seat per voter, with the required majority underlined. */
import { isSilent, leader } from '../state/live.ts';
import { present, quorum } from '../state/presence.ts';
import { words } from '../words/words.ts';

export function Quorum() {
  const text = words.value;
  const { voters, needed, isThere, present: count } = quorum.value;
  if (isSilent.value) return <h1>{text.stateUnknown}</h1>;
  const currentLeader = leader.value;
  // Reachable voters come first, so that the underline shows whether they form a majority.
  const positions = [...voters].sort(
    (a, b) => Number(present.value.has(b.number)) - Number(present.value.has(a.number)),
  );
  return (
    <div class="quorum">
      <div class="seats" aria-hidden="true">
        <div class="row">
          {positions.map(({ number }) => (
            <i
              key={number}
              class={
                !present.value.has(number)
                  ? 'away'
                  : number === currentLeader?.number
                    ? 'leads'
                    : 'there'
              }
            />
          ))}
        </div>
        <div class="needed" style={{ width: `${(100 * needed) / Math.max(1, voters.length)}%` }} />
      </div>
      <div>
        <h1>
          {currentLeader === undefined || !isThere ? text.noLeader : text.leads(currentLeader.name)}
        </h1>
        <p class={isThere ? 'soft' : 'bad'}>
          {text.present(count, voters.length, needed)}
          {!isThere && `. ${text.noQuorum}`}
          {isThere && currentLeader === undefined && `. ${text.electing}`}
        </p>
      </div>
    </div>
  );
}
