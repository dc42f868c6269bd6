package console_test

import (
	"encoding/json"
	"net/http"
	"testing"
)

func TestCatalogRefusesInIcebergsFormat(t *testing.T) {
	var got struct {
		Error struct {
			Message, Type string
			Code          int
		}
	}
	_, body := get(t, startSecured(t).broker.ConsoleURL()+"/iceberg/v1/config")
	check(t, json.Unmarshal([]byte(body), &got))
	if e := got.Error; e.Code != http.StatusUnauthorized || e.Type != "NotAuthorizedException" || e.Message == "" {
		t.Errorf("without a password: %s", body)
	}
}
