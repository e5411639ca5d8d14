/** The logo: two of three seats filled, a quorum. */
export function Mark() {
  return (
    <svg class="mark" viewBox="0 0 16 16" aria-hidden="true">
      <rect x="1" y="2" width="4" height="12" rx="1" />
      <rect x="6" y="2" width="4" height="12" rx="1" />
      <rect class="open" x="11.5" y="2.5" width="3" height="11" rx="0.5" />
    </svg>
  );
}
