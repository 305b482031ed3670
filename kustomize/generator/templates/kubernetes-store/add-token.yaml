{{- include "transformers" (dict "root" . "name" "add-token" "changes" (include "token" .)) }}
