# Bash completion for pgherd. It takes the commands and flags from pgherd's help output.
_pgherd() {
	local word=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD - 1]}
	if [ "$COMP_CWORD" = 1 ] || [ "$before" = help ]; then
		COMPREPLY=($(compgen -W "help $(pgherd help | sed -n 's/^  pgherd \([a-z]*\) .*/\1/p')" -- "$word"))
	elif [[ $word == -* ]]; then
		COMPREPLY=($(compgen -W "$(pgherd "${COMP_WORDS[1]}" --help 2>&1 | sed -n 's/^  \(--[a-z-]*\).*/\1/p')" -- "$word"))
	else
		compopt -o default
	fi
}
complete -F _pgherd pgherd
